internal import Bytes
public import Keyspace
public import RaftLog

/// Which exports a node has, who shares them, and when they go.
///
///     (open) ─> making ─┬─> open ─┬─> closed by the last of its holders
///                       │         └─> idle for too long
///                       └─> failed
///
/// An export is files on a disk, so their number is bounded; one that is the same for all is made once. Its number comes
/// from the caller, who draws it: whoever knows it may read.
public struct ExportTable: Sendable {
    /// No export is begun while so many for the same purpose are open or being made.
    public static let openMax = 8
    /// Nor one of a shard while there are so many of shards, with those that only laggards still read.
    public static let shardsMax = 64
    /// One that nobody has read for so long goes.
    public static let idleMax: Milliseconds = 60_000
    /// What is kept for members that are away (decision 0046): for how long, how many, and how many times their bytes must be free.
    public static let keptIdleMax: Milliseconds = 600_000
    private static let keptMax = 256
    private static let freeFactor: UInt64 = 4
    /// For so long an export begins again in another form, for a receiver that doesn't know its own. Members ask at the same moment; one
    /// that comes later gets another export, and holds nobody up. So does one who asks for a frozen shard, for which writers wait.
    public static let changingMax: Milliseconds = 2_000

    /// What several receivers may ask for, and get one export of.
    public struct Subject: Sendable, Hashable {
        public var shard: ShardEpoch
        /// The forms that both ends know, best first.
        public var formats: [String]
        /// The shard is frozen by now.
        public var isFrozen: Bool
        /// What was made before that won't do.
        public var isWhole: Bool

        public init(shard: ShardEpoch, formats: [String], isFrozen: Bool = false, isWhole: Bool = false) {
            self.isWhole = isWhole
            self.isFrozen = isFrozen
            self.shard = shard
            self.formats = formats
        }
    }

    public enum Seat: Sendable, Equatable {
        /// The caller makes it, and says `made` or `failed`.
        case make
        /// Somebody else is making it, under this number. The caller is counted as a holder.
        case wait(UInt64)
        /// It is there, under this number. The caller is counted as a holder.
        case ready(UInt64)
        /// There are as many as there may be.
        case full
    }

    /// They are counted apart: moves keep no follower from its snapshot, and a slow member no move from its copy.
    private enum Purpose {
        case snapshot, firstCopy, keeping, laggard

        init(_ subject: Subject?) {
            self = subject.map { $0.isWhole ? .keeping : $0.isFrozen ? .laggard : .firstCopy } ?? .snapshot
        }
    }

    private struct Export {
        var purpose: Purpose?
        /// With the forms that all its holders know. It is made in the first.
        var subject: Subject?
        var changesUntil: Milliseconds = 0
        var isMade = false
        /// Receivers that have it, or wait for it, and haven't closed it.
        var holders = 1
        /// Streams that read from it.
        var readers = 0
        var usedAt: Milliseconds
        /// Its holders are counted before they come. It stays a little beyond the last, who may have broken off.
        var kept: (shard: ShardEpoch, bytes: UInt64)?

        var idleMax: Milliseconds { kept == nil || holders <= 0 ? ExportTable.idleMax : keptIdleMax }
        var isIdle: Bool { isMade && readers == 0 }

        /// What it is of if one more receiver shares it; `nil`: that one can't.
        func shared(with wanted: Subject, now: Milliseconds) -> Subject? {
            guard let subject, subject.shard == wanted.shard, subject.isFrozen || !wanted.isWhole else { return nil }
            var shared = subject
            shared.formats.removeAll { !wanted.formats.contains($0) }
            guard let format = shared.formats.first else { return nil }
            let mayChange = !isMade && !subject.isFrozen && !wanted.isFrozen && now <= changesUntil
            return format == subject.formats.first || mayChange ? shared : nil
        }
    }

    private var exports: [UInt64: Export] = [:]

    public init() {}

    /// - Parameter subject: what it is of, if others may have it too.
    public mutating func open(_ subject: Subject?, as number: UInt64, now: Milliseconds) -> Seat {
        if let subject, let number = kept(subject.shard) {
            exports[number]?.usedAt = now
            return .ready(number)
        }
        // The receiver's best form first: who asks again goes on with the files that it has begun.
        func rank(_ number: UInt64) -> (Int, UInt64) { (format(of: number) == subject?.formats.first ? 0 : 1, number) }
        for (shared, export) in exports.sorted(by: { rank($0.key) < rank($1.key) }) {
            guard let subject, let common = export.shared(with: subject, now: now) else { continue }
            exports[shared]?.subject = common
            // Counted now: the first one may have closed it before this one hears that it is there.
            exports[shared]?.holders += 1
            exports[shared]?.usedAt = now
            return export.isMade ? .ready(shared) : .wait(shared)
        }
        let purpose = Purpose(subject)
        guard exports.values.count(where: { $0.purpose == purpose }) < Self.openMax, exports[number] == nil,
            subject == nil || exports.values.count(where: { $0.subject != nil }) < Self.shardsMax
        else { return .full }
        exports[number] = Export(purpose: purpose, subject: subject, changesUntil: now + Self.changingMax, usedAt: now)
        return .make
    }

    /// The receivers that have an export open.
    public func holders(of number: UInt64) -> Int { exports[number]?.holders ?? 0 }

    /// Before `open`: exports whose place this one takes, and whose files go. A whole one is asked for once nobody who gets on
    /// reads an earlier one any more.
    public mutating func makeWay(for subject: Subject) -> [UInt64] {
        guard subject.isWhole, subject.isFrozen else { return [] }
        let earlier = exports.filter { _, export in
            export.isMade && export.subject.map { $0.shard == subject.shard && !$0.isFrozen } ?? false
        }.keys.sorted()
        for number in earlier { exports[number] = nil }
        return earlier
    }

    /// The form that a shared export must have. Whoever is making it in another one begins again.
    public func format(of number: UInt64) -> String? { exports[number]?.subject?.formats.first }

    /// Records that the export could be made only in a format that every receiver supports.
    package mutating func restrict(_ number: UInt64, to format: String) { exports[number]?.subject?.formats = [format] }

    /// The number under which a shard's files are kept.
    public func kept(_ shard: ShardEpoch) -> UInt64? { exports.first { $0.value.kept?.shard == shard }?.key }

    /// Takes over the files of a frozen shard, in a form that all engines take. False: they aren't wanted.
    ///
    /// - Parameter free: bytes of the disk, with the files on it.
    public mutating func keep(
        _ shard: ShardEpoch, as number: UInt64, for members: Int, bytes: UInt64, free: UInt64, now: Milliseconds
    ) -> Bool {
        guard kept(shard) == nil, exports[number] == nil, mayKeep(bytes, free: free) else { return false }
        exports[number] = Export(isMade: true, holders: members, usedAt: now, kept: (shard, bytes))
        return true
    }

    /// Whether `keep` would take so many bytes: nobody needs to fetch what it wouldn't.
    public func mayKeep(_ bytes: UInt64, free: UInt64) -> Bool {
        let sizes = exports.values.compactMap { $0.kept?.bytes }
        return sizes.count < Self.keptMax && sizes.reduce(bytes, +) <= free / Self.freeFactor
    }

    /// Room is short: what is kept goes.
    public mutating func removeKept() -> [UInt64] {
        let kept = exports.filter { $0.value.kept != nil }.keys.sorted()
        for number in kept { exports[number] = nil }
        return kept
    }

    public mutating func made(_ number: UInt64, now: Milliseconds) {
        invariant(exports[number]?.isMade == false, "export \(number) is made twice, or by nobody")
        exports[number]?.isMade = true
        exports[number]?.usedAt = now
    }

    public mutating func failed(_ number: UInt64) { exports[number] = nil }

    /// Whether it may be read. If so `endRead` must follow.
    public mutating func beginRead(_ number: UInt64) -> Bool {
        guard exports[number]?.isMade == true else { return false }
        exports[number]?.readers += 1
        return true
    }

    public mutating func endRead(_ number: UInt64, now: Milliseconds) {
        exports[number]?.readers -= 1
        exports[number]?.usedAt = now
    }

    /// One receiver has what it wants. Returns whether it was the last, and the files go.
    public mutating func close(_ number: UInt64) -> Bool {
        guard let export = exports[number], export.isMade else { return false }
        exports[number]?.holders -= 1
        if export.purpose == .firstCopy { exports[number]?.purpose = .laggard }
        guard export.holders == 1, export.kept == nil else { return false }
        exports[number] = nil
        return true
    }

    /// Exports that nobody has read for too long, whose files go.
    public mutating func removeIdle(now: Milliseconds) -> [UInt64] {
        let idle = exports.filter { $0.value.isIdle && now > $0.value.usedAt + $0.value.idleMax }.keys.sorted()
        for number in idle { exports[number] = nil }
        return idle
    }

    /// When to look again whether it is idle; `nil`: it has gone.
    public func looksIdle(_ number: UInt64, now: Milliseconds) -> Milliseconds? {
        guard let export = exports[number] else { return nil }
        return (export.isIdle ? export.usedAt : now) + export.idleMax + 1
    }
}
