internal import Engines
package import FlotillaSharding
package import Keyspace
internal import RaftLog

/// One receiver's claim on an export. Its random ID authorizes reads.
package struct ExportTicket: Sendable {
    let id: UInt64
    let terms: ExportTerms
}

/// The sender of transfers: it issues tickets, shares exports among them, and limits their number and lifetime.
///
///     open ─> read … ─> finish ─> close, or expire
package final class ExportStore: Sendable {
    /// Each kind has its own limit, so that migrations and backups delay no snapshot, and a slow member no migration.
    enum Kind: Sendable {
        case snapshot, backup, firstCopy, lateCopy, copyToKeep, kept

        var isMigration: Bool { self != .snapshot && self != .backup }
    }

    /// Receivers of the same shard share an export.
    package struct Subject: Sendable {
        var shard: ShardEpoch
        var isFrozen: Bool
        /// The receiver cannot catch up, so an export from before the freeze is of no use.
        var isWhole: Bool

        package init(shard: ShardEpoch, isFrozen: Bool, isWhole: Bool) {
            (self.shard, self.isFrozen, self.isWhole) = (shard, isFrozen, isWhole)
        }
    }

    private struct Entry {
        let export: ExportStream
        let result: Task<ExportOffer, any Error>
        let subject: Subject?
        var kind: Kind
        /// For a kept export.
        var retention: (bytes: UInt64, members: Int, until: Milliseconds)?
    }

    private struct Receiver {
        var usedAt: Milliseconds
        var export: ExportStream?
        var task: Task<Void, any Error>?
        var confirmation: Result<ExportOffer, any Error>?
        /// The verifier has started over. Reads fail until the receiver has seen the new export's header.
        var isSuperseded: Bool = false
        var copiesServingShard: Bool = false
        var runningRequests: Int = 0
    }

    private struct State {
        var entries: [Entry] = []
        var receivers: [UInt64: Receiver] = [:]
        var isExpiring: Bool = false
    }

    package static let exportsMax: Int = migrationsMax + 2 * exportsPerKindMax
    private static let migrationsMax: Int = 64
    private static let exportsPerKindMax: Int = 8
    private static let ticketsMax: Int = 1_024
    static let idleTimeout: Milliseconds = 60_000
    /// While a limit is reached. A receiver that has crashed never closes its ticket.
    private static let busyIdleTimeout: Milliseconds = 20_000
    private static let keptTimeout: Milliseconds = 600_000
    private static let keptMax: Int = 256
    /// With its headers, a piece fits into one HTTP/2 frame of 256 KiB. Larger pieces are copied more often.
    private static let pieceBytes: Int = 240 << 10
    private static let busy: KvError = KvError(
        .busy,
        "too many exports are open; retry after a running backup or transfer has ended, or a minute after one was killed",
        retryAfterMilliseconds: 500)

    private let runtime: any Runtime
    private let throttle: NodeThrottle
    private let state: Monitor<State> = Monitor(State())

    package init(_ runtime: any Runtime, _ throttle: NodeThrottle) {
        (self.runtime, self.throttle) = (runtime, throttle)
    }

    /// Without the kept exports.
    package var count: Int { state.withLock { $0.entries.count { $0.kind != .kept } } }

    // MARK: - Requests

    /// Returns as soon as the receiver can read.
    ///
    /// - Parameter confirm: calls `export`, and compares the result with other replicas. It outlives the request.
    package func open(_ terms: ExportTerms, _ confirm: @escaping @Sendable (ExportTicket) async throws -> ExportOffer)
        async throws -> ExportOffer
    {
        let id = runtime.random()
        try state.withLock { state in
            guard state.receivers.count < Self.ticketsMax else { throw Self.busy }
            state.receivers[id] = Receiver(usedAt: runtime.now)
            state.receivers[id]?.task = runtime.spawn { [self] in
                do {
                    let offer = try await confirm(ExportTicket(id: id, terms: terms))
                    self.state.update { $0.receivers[id]?.confirmation = .success(offer) }
                } catch {
                    change {
                        $0.receivers[id]?.confirmation = .failure(error)
                        $0.receivers[id]?.export.take()?.leave(id)
                    }
                }
            }
        }
        startExpiring()
        do {
            if terms.receivers > 0, var offer = try await serving(id, { try await outline(for: id) }) {
                offer.id = id
                return offer
            }
            return try await finish(id)
        } catch {
            close(id)
            throw error
        }
    }

    /// Returns `nil` if the export has failed.
    private func outline(for id: UInt64) async throws -> ExportOffer? {
        let receiver = try await state.wait { state in
            guard let receiver = state.receivers[id] else { throw ExportStream.missing }
            return receiver.export != nil || receiver.confirmation != nil ? receiver : nil
        }
        return try? await receiver.export?.outline()
    }

    /// Sends nothing after a family's last batch.
    ///
    /// - Parameter length: 0 for the rest of the batch.
    package func read(
        _ id: UInt64, _ batch: BatchID, offset: UInt64, length: UInt64, send: (ArraySlice<UInt8>) throws -> Void
    ) async throws {
        try await serving(id) {
            guard let receiver = state.withLock({ $0.receivers[id] }), !receiver.isSuperseded,
                let export = receiver.export
            else { throw ExportStream.missing }
            if receiver.copiesServingShard { try await throttle.yieldToClients() }
            let bytes = try await export.batch(batch, for: id)
            var rest = bytes.dropFirst(Int(clamping: offset))
            if length > 0 { rest = rest.prefix(Int(clamping: length)) }
            // A reference is one piece, and counts as its batch.
            let referredBytes = max(0, ExportBatch.dataBytes(bytes) - bytes.count)
            while case let piece = rest.prefix(Self.pieceBytes), !piece.isEmpty {
                try send(piece)
                rest = rest.dropFirst(piece.count)
                try await throttle.wait(after: piece.count + referredBytes, receivers: export.receiverCount)
            }
        }
    }

    /// Waits for the confirmed manifests. Their header differs from the first one if the verifier has started over.
    package func finish(_ id: UInt64) async throws -> ExportOffer {
        var offer = try await serving(id) {
            try await state.wait { state -> ExportOffer? in
                guard let receiver = state.receivers[id] else { throw ExportStream.missing }
                receiver.export?.stopWaiting()
                guard let offer = try receiver.confirmation?.get() else { return nil }
                state.receivers[id]?.isSuperseded = false
                return offer
            }
        }
        offer.id = id
        return offer
    }

    package func close(_ id: UInt64) {
        var task: Task<Void, any Error>?
        change { state in
            guard let receiver = state.receivers.removeValue(forKey: id) else { return }
            task = receiver.task
            receiver.export?.leave(id)
            guard let index = state.entries.firstIndex(where: { $0.export === receiver.export }) else { return }
            if state.entries[index].kind == .firstCopy { state.entries[index].kind = .lateCopy }
            guard let (bytes, members, _) = state.entries[index].retention else { return }
            // The last member may have failed, and will then ask again.
            let timeout = members > 1 ? Self.keptTimeout : Self.idleTimeout
            state.entries[index].retention = (bytes, members - 1, runtime.now + timeout)
        }
        task?.cancel()
    }

    private func serving<Value>(_ id: UInt64, _ body: () async throws -> Value) async throws -> Value {
        state.withLock { $0.receivers[id]?.runningRequests += 1 }
        defer {
            state.withLock {
                $0.receivers[id]?.runningRequests -= 1
                $0.receivers[id]?.usedAt = runtime.now
            }
        }
        return try await body()
    }

    // MARK: - Exports

    /// Lets the ticket's receiver read a new or a shared export, and returns its manifests after the last batch.
    ///
    /// - Parameter source: may block. Unless this method throws, the export closes the source's snapshot.
    package func export(
        for ticket: ExportTicket, of subject: Subject? = nil, isBackup: Bool = false, on node: any TransferNode,
        _ source: @escaping @Sendable () throws -> ExportSource
    ) async throws -> ExportOffer {
        let kind: Kind =
            subject.map { $0.isWhole ? .copyToKeep : $0.isFrozen ? .lateCopy : .firstCopy }
            ?? (isBackup ? .backup : .snapshot)
        if let subject, subject.isWhole, subject.isFrozen {
            // The source is about to delete the shard, so an earlier copy could not catch up.
            change(removing: { $0.subject?.shard == subject.shard && $0.subject?.isFrozen == false }, { _ in })
        }
        let entry = try change { state -> Entry? in
            guard var receiver = state.receivers[ticket.id] else { throw ExportStream.missing }
            if let earlier = receiver.export {
                earlier.leave(ticket.id)
                receiver.isSuperseded = true
            }
            var entry = Self.share(subject, with: ticket, state.entries)
            if entry == nil, !Self.isFull(kind, state.entries) {
                // Beyond the memory of four exports, each one gets a third, which still exceeds a batch.
                var bytes = node.settings.windowBytes
                if state.entries.reduce(0, { $0 + $1.export.memoryBytes }) >= 4 * bytes { bytes /= 3 }
                let window = BatchWindow(bytesMax: bytes, receivers: ticket.terms.receivers, now: runtime.now)
                let export = ExportStream(window, kind: kind, on: node)
                _ = export.join(ticket)
                let result = runtime.spawn { try await export.run(source) }
                state.entries.append(Entry(export: export, result: result, subject: subject, kind: kind))
                entry = state.entries.last
            }
            (receiver.export, receiver.copiesServingShard) = (entry?.export, kind == .firstCopy)
            state.receivers[ticket.id] = receiver
            return entry
        }
        guard let entry else {
            expire(after: Self.busyIdleTimeout, kind)
            throw Self.busy
        }
        return try await entry.result.value
    }

    private static func share(_ wanted: Subject?, with ticket: ExportTicket, _ entries: [Entry]) -> Entry? {
        // The newest export leaves the least to catch up with.
        entries.last { entry in
            guard let wanted, let subject = entry.subject, subject.shard == wanted.shard else { return false }
            return (subject.isFrozen || !wanted.isWhole) && entry.export.join(ticket)
        }
    }

    private static func isFull(_ kind: Kind, _ entries: [Entry]) -> Bool {
        let migrations = entries.count { $0.kind != .kept && $0.kind.isMigration }
        return entries.count { $0.kind == kind } >= exportsPerKindMax
            || (kind.isMigration && migrations >= migrationsMax)
    }

    /// Kept exports take at most a quarter of the free space.
    func mayKeep(_ bytes: UInt64, free: UInt64) -> Bool {
        let sizes = state.withLock { $0.entries.compactMap { $0.retention?.bytes } }
        return sizes.count < Self.keptMax && sizes.reduce(bytes, +) <= free / 4
    }

    /// Keeps the batches of a frozen shard for unreachable members, and takes over their directory.
    func keep(
        _ shard: ShardEpoch, _ offer: ExportOffer, in directory: String, for members: Int, on node: any TransferNode
    ) {
        let entry = Entry(
            export: ExportStream(offer, in: directory, on: node), result: runtime.spawn { offer },
            subject: Subject(shard: shard, isFrozen: true, isWhole: true), kind: .kept,
            retention: (offer.size.bytes, members, runtime.now + Self.keptTimeout))
        state.withLock { $0.entries.append(entry) }
        startExpiring()
    }

    // MARK: - Deleting

    package func removeKept() { change(removing: { $0.kind == .kept }, { _ in }) }
    package func removeAll() { change(removing: { _ in true }, { _ in }) }

    /// Returns whether it closed any.
    package func closePinned(where isExceeded: (StreamAllowance) -> Bool) -> Bool {
        let closing = state.withLock { $0.entries.map(\.export) }.filter { $0.allowance.map(isExceeded) ?? false }
        for export in closing { export.close(export.diskWouldFill) }
        return !closing.isEmpty
    }

    /// Afterwards it closes the exports that no receiver needs.
    private func change<Value: Sendable>(
        removing isUnwanted: (Entry) -> Bool = { _ in false }, _ body: (inout State) throws -> Value
    ) rethrows -> Value {
        var unused: [ExportStream] = []
        defer { for export in unused { export.close() } }
        return try state.update { state in
            let value = try body(&state)
            unused = state.entries.filter {
                isUnwanted($0) || ($0.export.receiverCount == 0 && $0.retention?.until ?? 0 <= runtime.now)
            }.map(\.export)
            state.entries.removeAll { entry in unused.contains { $0 === entry.export } }
            return value
        }
    }

    private func startExpiring() {
        guard !state.withLock({ exchange(&$0.isExpiring, with: true) }) else { return }
        runtime.spawn { [weak self, runtime] in
            while await runtime.tick(1_000), let self {
                expire(after: Self.idleTimeout)
                let isNeeded = change { state in
                    state.isExpiring = !state.entries.isEmpty || !state.receivers.isEmpty
                    return state.isExpiring
                }
                if !isNeeded { return }
            }
        }
    }

    private func expire(after timeout: Milliseconds, _ kind: Kind? = nil) {
        let idle = state.withLock { state in
            state.receivers.filter { _, receiver in
                receiver.runningRequests == 0 && receiver.usedAt + timeout < runtime.now
                    && (kind == nil || state.entries.contains { $0.export === receiver.export && $0.kind == kind })
            }.keys.sorted()
        }
        idle.forEach(close)
    }
}
