internal import RaftLog

/// How many copies are made at once, when one is as good as complete, and how far writers are slowed at most.
public struct CopyLimits: Sendable, Equatable {
    /// From one source: its shards wait for each other, so that few are frozen at a time. Other sources' don't.
    public var movesAtOnce: Int
    /// With so many bytes to follow a shard is frozen.
    public var bytesLeftMax: UInt64
    /// Writers are never slowed further than to this in a round.
    public var bytesAllowedMin: UInt64

    public init(bytesLeftMax: UInt64 = 256 << 10, bytesAllowedMin: UInt64 = 128 << 10, movesAtOnce: Int = 4) {
        self.movesAtOnce = movesAtOnce
        self.bytesLeftMax = bytesLeftMax
        self.bytesAllowedMin = bytesAllowedMin
    }
}

/// How far the copy of a shard is that is served meanwhile: when is another round worth it, how much may be written until
/// then, and when is so little left that the shard is frozen for it?
///
/// Each round brings over what was changed during the one before, and in it the source takes no more changes than half of
/// that. Nobody notices as long as changes come at less than half the rate at which they are carried over; and since rounds
/// get shorter by half, all of them together take no longer than the first one twice. Where writers take all that they may,
/// rounds are as long as what waits in the source's log, and not half as long as before: there it is a quarter.
struct CopyProgress: Sendable {
    private let limits: CopyLimits
    private(set) var rounds = 0
    /// What the source had applied when the last round began.
    private(set) var through: LogIndex = 0
    /// Bytes that the source had changed when the last round began.
    private var bytes: UInt64 = 0
    /// The changes that the last round copied.
    private var lastRoundBytes: UInt64 = 0
    private var bytesAllowed: UInt64?
    /// Rounds in which writers were slowed as far as they may be.
    private var slowestRounds = 0
    /// After so many of them it gets no better: each single write changes so much.
    private static let slowestRoundsMax = 8
    /// How often the source wasn't ready to freeze the shard after the last round.
    private var returns = 0
    private static let returnsMax = 3

    init(_ limits: CopyLimits) { self.limits = limits }

    /// What the source is asked before the next round.
    var pace: CopyPace { CopyPace(needsHashes: rounds > 0, bytesAllowed: bytesAllowed) }

    /// What was changed since the last round began.
    func left(for prepared: PreparedShard) -> UInt64 { prepared.bytes - min(bytes, prepared.bytes) }

    func isEnough(for prepared: PreparedShard) -> Bool {
        guard rounds > 0 else { return false }
        let left = left(for: prepared)
        // The last changes are copied during the freeze, so rounds continue while they still shrink quickly.
        let shrinks = left > limits.bytesLeftMax / 8 && left <= lastRoundBytes / 2 && !usesAllowance(left)
        return left <= limits.bytesLeftMax && !shrinks || slowestRounds >= Self.slowestRoundsMax
    }

    private func usesAllowance(_ written: UInt64) -> Bool { bytesAllowed.map { written >= $0 / 4 * 3 } ?? false }

    var mayPrepareAgain: Bool { returns < Self.returnsMax }
    var preparedAgain: Self {
        var copy = self
        copy.returns += 1
        return copy
    }

    /// The next round brings over what the source has now.
    mutating func begin(_ prepared: PreparedShard) {
        if rounds > 0 {
            let left = left(for: prepared)
            lastRoundBytes = left
            let isUsedUp = usesAllowance(left)
            bytesAllowed = max(limits.bytesAllowedMin, min(bytesAllowed ?? left, left) / (isUsedUp ? 4 : 2))
            if bytesAllowed == limits.bytesAllowedMin { slowestRounds += 1 }
        }
        through = prepared.through
        bytes = prepared.bytes
        rounds += 1
    }
}
