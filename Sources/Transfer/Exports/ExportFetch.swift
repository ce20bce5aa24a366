internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog
internal import Synchronization

/// The receiver of one transfer: it executes a `TransferPlan`, which copies an export's files into a directory.
final class ExportFetch: Sendable {
    struct Fetched: Sendable {
        var header: [UInt8]
        var manifests: [FamilyManifest]
        /// The space to load the files. Hold it until they are loaded.
        var reservation: DiskRoom.Promise?
        var resumedBytes: UInt64
        var sender: String
        var isUnverified: Bool
        var needsSetAside: Bool
    }

    private enum Input: Sendable {
        case opened(ExportOffer, turn: UInt64)
        case notOpened(String, isBusy: Bool, turn: UInt64)
        case ended(turn: UInt64)
        case broke(String, isForgotten: Bool, turn: UInt64)
        case probed(Bool, address: String)
        case timer, unwanted
    }

    private struct State {
        var plan: TransferPlan
        var connections: [String: any ExportConnection] = [:]
        var tasks: [UInt64: Task<Void, any Error>] = [:]
        var reservation: DiskRoom.Promise?
        var isUnverified: Bool = false
        var needsSetAside: Bool = false
    }

    private let node: any TransferNode
    private let subject: ExportQuestion
    private let party: Party
    private let formats: [String]
    private let directory: String
    private let progress: TransferProgress
    private let isWanted: @Sendable () -> Bool
    private let state: Mutex<State>
    private let inputs: AsyncStream<Input>
    private let post: AsyncStream<Input>.Continuation

    /// - Parameters:
    ///   - senders: their addresses are tried in order.
    ///   - directory: an empty one, or that of an interrupted transfer.
    ///   - isWanted: is polled, and ends the transfer by returning false.
    init(
        _ subject: ExportQuestion, from senders: SourceGroup, formats: [String]? = nil, into directory: String,
        on node: any TransferNode, progress: TransferProgress = TransferProgress(),
        isWanted: @escaping @Sendable () -> Bool = { true }
    ) {
        (self.node, self.subject, party, self.directory) = (node, subject, senders.party, directory)
        (self.formats, self.progress, self.isWanted) = (formats ?? node.files.formats, progress, isWanted)
        let name = if case .shard = subject { "group \(senders.party.gid)" } else { "the group" }
        state = Mutex(State(plan: TransferPlan(from: senders.addresses, of: name)))
        (inputs, post) = AsyncStream.makeStream(of: Input.self)
    }

    private var space: TransferSpace { node.transferSpace }

    /// Throws a `TransferError` if no sender delivers all files.
    func run() async throws -> Fetched {
        defer { end() }
        if let reason = space.obstacle(to: subject) { throw failure(reason, lacksSpace: true) }
        let earlier = node.files.manifests(in: directory)
        var steps = state.withLock { state in
            state.plan.resume(earlier) { node.files.size(of: path($0)) }
            return state.plan.begin(now: node.runtime.now)
        }
        var next = inputs.makeAsyncIterator()
        while true {
            for step in steps { if let fetched = try execute(step) { return fetched } }
            let timer = node.runtime.timer(at: state.withLock { $0.plan.wakeAt }) { [post] in post.yield(.timer) }
            let input = await next.next()
            timer?.cancel()
            guard let input else { throw CancellationError() }
            steps = handle(isWanted() ? input : .unwanted)
        }
    }

    private func handle(_ input: Input) -> [TransferPlan.Step] {
        let now = node.runtime.now
        return state.withLock { state in
            defer { progress.set(state.plan.copied, of: state.plan.total) }
            switch input {
            case .opened(let export, let turn):
                if export.needsSetAside { state.needsSetAside = true }
                if export.isUnverified { state.isUnverified = true }
                let offer = TransferPlan.Offer(export: export.id, header: export.header, manifests: export.manifests)
                state.reservation = nil
                let (steps, reservation) = space.reservations.promise { left in
                    (state.plan.opened(offer, turn: turn, room: left, now: now), state.plan.roomNeeded)
                }
                state.reservation = reservation
                return steps
            case .notOpened(let reason, let isBusy, let turn):
                return state.plan.notOpened(reason, isBusy: isBusy, turn: turn, now: now)
            case .ended(let turn): return state.plan.ended(turn: turn, now: now)
            case .broke(let reason, let isForgotten, let turn):
                return state.plan.broke(reason, isForgotten: isForgotten, turn: turn, now: now)
            case .probed(let isAlive, let address): return state.plan.probed(isAlive: isAlive, at: address, now: now)
            case .timer: return state.plan.woken(now: now)
            case .unwanted: return state.plan.cancelled("another transfer took its place")
            }
        }
    }

    private func execute(_ step: TransferPlan.Step) throws -> Fetched? {
        switch step {
        case .open(let turn, let address):
            begin(turn) { [self] in
                .opened(try await connection(to: address).open(subject, formats: formats), turn: turn)
            }
        case .arrange(_, let keeping):
            space.forgetShortage(of: subject)
            try node.files.arrange(directory, for: state.withLock { $0.plan.manifests }, keeping: keeping)
        case .read(let part): begin(part.turn) { try await self.read(part) }
        case .stop(let turn): state.withLock { $0.tasks.removeValue(forKey: turn) }?.cancel()
        case .probe(let address):
            node.runtime.spawn { [node, post] in
                _ = post.yield(.probed(await node.peers.isAlive(address), address: address))
            }
        case .close(let address, let export): close(export, at: address)
        case .done(let header, let manifests):
            return state.withLock {
                Fetched(
                    header: header, manifests: manifests, reservation: $0.reservation, resumedBytes: $0.plan.spared,
                    sender: $0.plan.address, isUnverified: $0.isUnverified, needsSetAside: $0.needsSetAside)
            }
        case .failed(let reason):
            let lacked = state.withLock { $0.plan.roomLacked }
            if let lacked { space.noteShortage(of: subject, taking: lacked) }
            throw failure(reason, lacksSpace: lacked != nil || !space.hasSpace)
        }
        return nil
    }

    private func failure(_ reason: String, lacksSpace: Bool) -> TransferError {
        // Frees space for the next attempt.
        if lacksSpace { node.exports.removeKept() }
        return TransferError(reason, lacksSpace: lacksSpace, isBusy: state.withLock { $0.plan.wasTurnedAway })
    }

    private func begin(_ turn: UInt64, _ body: @escaping @Sendable () async throws -> Input) {
        let task = node.runtime.spawn { [self] in
            do { post.yield(try await body()) } catch {
                // The plan ignores the input that does not match its phase.
                let code = refusal(in: error)?.code
                post.yield(.broke(reason(of: error), isForgotten: code == .notFound, turn: turn))
                post.yield(.notOpened(reason(of: error), isBusy: code == .busy, turn: turn))
            }
            state.withLock { $0.tasks[turn] = nil }
        }
        state.withLock { $0.tasks[turn] = task }
    }

    private func connection(to address: String) throws -> any ExportConnection {
        try state.withLock { state in
            let connection = try state.connections[address] ?? node.peers.exportConnection(to: address, of: party)
            state.connections[address] = connection
            return connection
        }
    }

    private func path(_ place: TransferPlan.Place) -> String { "\(directory)/\(place.family)/\(place.name)" }

    private func read(_ part: TransferPlan.Part) async throws -> Input {
        let append = try node.files.writer(path(part.place), from: part.offset)
        guard part.offset < part.bytes else { return .ended(turn: part.turn) }
        let syncer = FileSyncer(path(part.place), on: node) { [self] in
            let isShared = node.pacer.pace.isShared
            return state.withLock { $0.plan.goesToDisk(part.place, isShared: isShared) }
        }
        try await connection(to: part.address).read(part) { [self] piece in
            // A later turn may be writing the file by now.
            guard state.withLock({ $0.plan.awaits(part.turn) }) else { return false }
            guard space.hasSpace else {
                post.yield(.broke("the disk here is nearly full", isForgotten: true, turn: part.turn))
                return false
            }
            try append(piece)
            let needsMore = received(UInt64(piece.count), part.turn)
            await node.runtime.failpoint("piece-fetched")
            guard needsMore, isWanted() else { return false }
            try await node.pacer.carry(piece.count)
            try await syncer.wrote(piece.count)
            return true
        }
        if node.files.size(of: path(part.place)) == part.bytes { try await syncer.finish() }
        return .ended(turn: part.turn)
    }

    private func received(_ bytes: UInt64, _ turn: UInt64) -> Bool {
        state.withLock { state in
            let needsMore = state.plan.received(bytes, turn: turn, now: node.runtime.now)
            progress.set(state.plan.copied, of: state.plan.total)
            state.reservation?.used(bytes)
            return needsMore
        }
    }

    private func close(_ export: UInt64, at address: String) {
        guard let connection = try? connection(to: address) else { return }
        state.withLock { $0.connections[address] = nil }
        node.runtime.spawn { await connection.close(export) }
    }

    private func end() {
        post.finish()
        let (tasks, steps) = state.withLock {
            (exchange(&$0.tasks, with: [:]), $0.plan.cancelled("the fetch was cancelled"))
        }
        for turn in tasks.keys.sorted() { tasks[turn]?.cancel() }
        for case .close(let address, let export) in steps { close(export, at: address) }
        state.withLock { ($0.connections, $0.reservation) = ([:], nil) }
    }
}

/// Syncs a growing file in small steps, so that no log fsync waits behind it. One fsync runs while more data arrives.
private final class FileSyncer: Sendable {
    private let path: String
    private let node: any TransferNode
    private let isNeeded: @Sendable () -> Bool
    private let unsyncedBytes: Atomic<Int> = Atomic(0)
    private let running: Mutex<Task<Void, any Error>?> = Mutex(nil)

    init(_ path: String, on node: any TransferNode, isNeeded: @escaping @Sendable () -> Bool) {
        (self.path, self.node, self.isNeeded) = (path, node, isNeeded)
    }

    func wrote(_ bytes: Int, threshold: Int = syncedBytesMax) async throws {
        guard unsyncedBytes.add(bytes, ordering: .relaxed).newValue >= threshold, isNeeded() else { return }
        unsyncedBytes.store(0, ordering: .relaxed)
        try await running.withLock { $0 }?.value
        let task = node.runtime.spawn { [node, path] in try await node.runtime.offload { try node.files.sync(path) } }
        running.withLock { $0 = task }
    }

    func finish() async throws {
        try await wrote(0, threshold: syncedBytesMax / 4)
        try await running.withLock { $0 }?.value
    }
}

final class TransferProgress: Sendable {
    private let bytes: Mutex<(copied: UInt64, total: UInt64)> = Mutex((0, 0))

    func set(_ copied: UInt64, of total: UInt64) { bytes.withLock { $0 = (copied, total) } }

    var copied: UInt64 { bytes.withLock { $0.copied } }
    var total: UInt64 { bytes.withLock { $0.total } }
}
