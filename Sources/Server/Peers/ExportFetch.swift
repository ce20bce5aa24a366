internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization
internal import Wire

/// The receiver's side of families in motion: the shell of a `TransferPlan`. It asks for an export, and reads its files over
/// connections of its own, so that heartbeats never wait behind them.
final class ExportFetch: Sendable {
    private static let openTimeout: Duration = .seconds(600)
    private static let closeTimeout: Duration = .seconds(2)

    /// What is asked for, and of whom.
    struct Order: Sendable {
        var party: Party
        var what: ExportQuestion
        /// Forms in which the receiver takes families.
        var formats: [String]

        fileprivate var wire: Flotilla_V1_OpenExportRequest {
            var request = Flotilla_V1_OpenExportRequest()
            request.newestVersion = ClusterVersion.newest.rawValue
            request.clusterID = Data(party.clusterID)
            request.gid = party.gid.rawValue
            request.identity = Data(party.identity)
            request.formats = formats
            switch what {
            case .snapshot(let life): request.snapshotFor = Data(life.bytes)
            case .shard(let shard, let isWhole):
                (request.shard, request.whole) = (Flotilla_V1_ShardEpoch(shard), isWhole)
            case .copy(let fromLeader): request.copy.fromLeader = fromLeader
            case .repair(let repair):
                request.repair.scope = repair.scope.name
                request.repair.index = repair.index
                request.repair.receiver = repair.receiver.rawValue
                request.repair.trusted = repair.isTrusted
            }
            return request
        }
    }

    /// What has come: family `n` lies in `n/`.
    struct Fetched: Sendable {
        var header: [UInt8]
        var manifests: [FamilyManifest]
        /// For what is made of them.
        var room: DiskRoom.Promise?
        /// Bytes that an earlier try had brought.
        var spared: UInt64
        /// Whose offer it was.
        var address: String
        var isUnverified: Bool
        var needsSetAside: Bool
    }

    private enum Input: Sendable {
        case opened(TransferPlan.Offer, turn: UInt64)
        case notOpened(String, isBusy: Bool, turn: UInt64)
        case ended(turn: UInt64)
        case broke(String, isForgotten: Bool, turn: UInt64)
        case probed(Bool, address: String)
        case alarm, unwanted
    }

    private struct State {
        var plan: TransferPlan
        var connections: [String: Connection] = [:]
        /// What is under way.
        var tasks: [UInt64: Task<Void, Never>] = [:]
        /// For what is still to come.
        var promise: DiskRoom.Promise?
        var isUnverified: Bool = false
        var needsSetAside: Bool = false
    }

    private let order: Order
    private let directory: String
    private let liveness: Liveness
    private let pacer: TransferPacer
    private let space: SpaceGuard
    private let progress: TransferProgress
    private let isWanted: @Sendable () -> Bool
    private let state: Mutex<State>
    private let inputs: AsyncStream<Input>
    private let post: AsyncStream<Input>.Continuation

    /// - Parameters:
    ///   - addresses: of those who have it, in the order in which they are asked.
    ///   - subject: whose it is, for people.
    ///   - directory: which the files come into: an empty one, or that of an earlier fetch.
    ///   - space: of its disk.
    ///   - isWanted: asked now and then; ends the fetch.
    init(
        _ order: Order, from addresses: [String], of subject: String, into directory: String, liveness: Liveness,
        pacer: TransferPacer, space: SpaceGuard,
        progress: TransferProgress = TransferProgress(),
        isWanted: @escaping @Sendable () -> Bool = { true }
    ) {
        self.order = order
        self.directory = directory
        self.liveness = liveness
        self.pacer = pacer
        self.space = space
        self.progress = progress
        self.isWanted = isWanted
        state = Mutex(State(plan: TransferPlan(from: addresses, of: subject)))
        (inputs, post) = AsyncStream.makeStream(of: Input.self)
    }

    /// Returns when everything is here; throws a `MoveObstacle` if nobody has it all.
    func run() async throws -> Fetched {
        defer { end() }
        if let sentence = space.obstacle(to: order.what) { throw MoveObstacle(text: sentence, lacksRoom: true) }
        let earlier = earlierManifests
        var steps = state.withLock { state in
            state.plan.resume(earlier) { fileBytes(path($0)) }
            return state.plan.begin(now: HostClock.monotonic())
        }
        var next = inputs.makeAsyncIterator()
        while true {
            for step in steps {
                switch step {
                case .done(let header, let manifests):
                    let (room, spared, address) = state.withLock { ($0.promise, $0.plan.spared, $0.plan.address) }
                    return Fetched(
                        header: header, manifests: manifests, room: room, spared: spared, address: address,
                        isUnverified: state.withLock { $0.isUnverified },
                        needsSetAside: state.withLock { $0.needsSetAside })
                case .failed(let sentence):
                    let (lacked, isBusy) = state.withLock { ($0.plan.roomLacked, $0.plan.wasTurnedAway) }
                    if let lacked { space.noteShortage(of: order.what, taking: lacked) }
                    throw MoveObstacle(text: sentence, lacksRoom: lacked != nil || !space.hasRoom, isBusy: isBusy)
                case .arrange(let families, let keeping):
                    space.forgetShortage(of: order.what)
                    try arrange(families, keeping)
                default: carryOut(step)
                }
            }
            let alarm = Alarm.ring(at: state.withLock { $0.plan.wakeAt }) { [post] in post.yield(.alarm) }
            let input = await next.next()
            alarm?.cancel()
            guard let input else { throw CancellationError() }
            steps = take(isWanted() ? input : .unwanted)
        }
    }

    private func take(_ input: Input) -> [TransferPlan.Step] {
        let now = HostClock.monotonic()
        return state.withLock { state in
            defer { progress.set(state.plan.copied, of: state.plan.total) }
            switch input {
            case .opened(let offer, let turn):
                state.promise = nil
                let (steps, promise) = space.room.promise { room in
                    (state.plan.opened(offer, turn: turn, room: room, now: now), state.plan.roomNeeded)
                }
                state.promise = promise
                return steps
            case .notOpened(let reason, let isBusy, let turn):
                return state.plan.notOpened(reason, isBusy: isBusy, turn: turn, now: now)
            case .ended(let turn): return state.plan.ended(turn: turn, now: now)
            case .broke(let reason, let isForgotten, let turn):
                return state.plan.broke(reason, isForgotten: isForgotten, turn: turn, now: now)
            case .probed(let isAlive, let address): return state.plan.probed(isAlive: isAlive, at: address, now: now)
            case .alarm: return state.plan.woken(now: now)
            case .unwanted: return state.plan.cancelled("another transfer took its place")
            }
        }
    }

    private func carryOut(_ step: TransferPlan.Step) {
        switch step {
        case .open(let turn, let address): begin(turn) { try await $0.open(turn, at: address) }
        case .read(let part): begin(part.turn) { try await $0.read(part) }
        case .stop(let turn): state.withLock { $0.tasks.removeValue(forKey: turn) }?.cancel()
        case .probe(let address):
            Task { [liveness, post] in
                guard let endpoint = Address(toCall: address) else { return }
                post.yield(.probed(await liveness.isAlive(endpoint), address: address))
            }
        case .close(let address, let export): close(export, at: address)
        case .arrange, .done, .failed: invariantFailure("\(step) must be executed by the fetch")
        }
    }

    private func begin(_ turn: UInt64, _ body: @escaping @Sendable (ExportFetch) async throws -> Input) {
        let task = Task {
            do { post.yield(try await body(self)) } catch {
                let code = KvError(carriedBy: error)?.code
                post.yield(.broke(reason(of: error), isForgotten: code == .notFound, turn: turn))
                post.yield(.notOpened(reason(of: error), isBusy: code == .busy, turn: turn))
            }
            state.withLock { _ = $0.tasks.removeValue(forKey: turn) }
        }
        state.withLock { $0.tasks[turn] = task }
    }

    private func peer(at address: String) throws -> Flotilla_V1_Peer.Client<Connection.Transport> {
        Flotilla_V1_Peer.Client(wrapping: try connection(to: address).client)
    }

    private func connection(to address: String) throws -> Connection {
        guard let endpoint = Address(toCall: address) else { throw MoveObstacle(text: "\(address) is not an address") }
        return state.withLock { state in
            if let known = state.connections[address] { return known }
            let made = Connection(endpoint, security: liveness.connections.security)
            state.connections[address] = made
            return made
        }
    }

    private func open(_ turn: UInt64, at address: String) async throws -> Input {
        let export = try await peer(at: address).openExport(order.wire, options: .flotilla(timeout: Self.openTimeout))
        if export.needsSetAside { state.withLock { $0.needsSetAside = true } }
        if export.unverified { state.withLock { $0.isUnverified = true } }
        let manifests = try export.manifests.map { try JSONDecoder().decode(FamilyManifest.self, from: $0) }
        return .opened(
            TransferPlan.Offer(export: export.id, header: export.header.array, manifests: manifests), turn: turn)
    }

    private func path(_ place: TransferPlan.Place) -> String { "\(directory)/\(place.family)/\(place.name)" }

    /// Says what the files are the beginnings of. Nothing is synced for it: what a power cut has spoiled fails its checksum.
    private var manifestsPath: String { "\(directory)/manifests.json" }

    private var earlierManifests: [FamilyManifest] {
        guard let bytes = try? readFile(manifestsPath, limit: 64 << 20) else { return [] }
        return (try? JSONDecoder().decode([FamilyManifest].self, from: Data(bytes))) ?? []
    }

    private func arrange(_ families: Int, _ keeping: Set<TransferPlan.Place>) throws {
        for family in directoryEntries(directory) ?? [] {
            for name in directoryEntries("\(directory)/\(family)") ?? []
            where Int(family).map({ !keeping.contains(TransferPlan.Place(family: $0, name: name)) }) ?? true {
                removeTree("\(directory)/\(family)/\(name)", itself: true)
            }
        }
        for family in 0..<families { try makeDirectories("\(directory)/\(family)", isPassing: true) }
        try writeFile(manifestsPath, Array(try JSONEncoder().encode(state.withLock { $0.plan.manifests })))
    }

    private func read(_ part: TransferPlan.Part) async throws -> Input {
        var request = Flotilla_V1_ReadExportRequest()
        request.gid = order.party.gid.rawValue
        request.id = part.export
        request.family = UInt32(part.place.family)
        request.file = UInt32(part.file)
        request.offset = part.offset
        let path = path(part.place)
        if part.offset == 0 { try writeFile(path, []) }
        if part.offset < part.bytes {
            try await ExportPieceFrame.read(request, over: connection(to: part.address)) { [self] response in
                let file = try FilePieces(writing: path, from: part.offset)
                var sinceSynced = 0
                // One fsync runs while the next pieces arrive.
                var syncing: Task<Void, any Error>?
                for try await piece in response.messages {
                    // Somebody else may be at the file by now.
                    guard state.withLock({ $0.plan.awaits(part.turn) }) else { return }
                    // Others write there too.
                    guard space.hasRoom else {
                        post.yield(.broke("the disk here is nearly full", isForgotten: true, turn: part.turn))
                        return
                    }
                    try piece.data.withUnsafeBytes { try file.write($0) }
                    let isMoreWanted = received(UInt64(piece.data.count), part.turn)
                    await Failpoint.reach("piece-fetched")
                    guard isMoreWanted else { return }
                    guard isWanted() else {
                        post.yield(.unwanted)
                        return
                    }
                    try await pacer.carry(piece.data.count)
                    sinceSynced += piece.data.count
                    if sinceSynced >= syncedBytesMax, goesToDisk(part) {
                        sinceSynced = 0
                        try await syncing?.value
                        syncing = Task { try await offload { try syncFile(path) } }
                    }
                }
                try await syncing?.value
                if sinceSynced >= syncedBytesMax / 4, goesToDisk(part) { try await offload { try syncFile(path) } }
            }
        }
        return .ended(turn: part.turn)
    }

    private func goesToDisk(_ part: TransferPlan.Part) -> Bool {
        let isShared = pacer.pace.isShared
        return state.withLock { $0.plan.goesToDisk(part.place, isShared: isShared) }
    }

    private func received(_ bytes: UInt64, _ turn: UInt64) -> Bool {
        state.withLock { state in
            let isMoreWanted = state.plan.received(bytes, turn: turn, now: HostClock.monotonic())
            progress.set(state.plan.copied, of: state.plan.total)
            state.promise?.used(bytes)
            return isMoreWanted
        }
    }

    private func close(_ export: UInt64, at address: String) {
        guard let peer = try? peer(at: address) else { return }
        var request = Flotilla_V1_CloseExportRequest()
        request.gid = order.party.gid.rawValue
        request.id = export
        let connection = state.withLock { $0.connections.removeValue(forKey: address) }
        // If this is lost, the export goes by itself.
        Task { [request] in
            _ = try? await peer.closeExport(request, options: .flotilla(timeout: Self.closeTimeout))
            withExtendedLifetime(connection) {}
        }
    }

    private func end() {
        post.finish()
        let (tasks, steps) = state.withLock { state in
            defer { state.tasks = [:] }
            return (state.tasks.values, state.plan.cancelled("the fetch was cancelled"))
        }
        for task in tasks { task.cancel() }
        for step in steps { if case .close(let address, let export) = step { close(export, at: address) } }
        state.withLock { ($0.connections, $0.promise) = ([:], nil) }
    }
}

/// How far a fetch has come, for those who watch.
final class TransferProgress: Sendable {
    private let bytes = Mutex((copied: UInt64(0), total: UInt64(0)))

    func set(_ copied: UInt64, of total: UInt64) { bytes.withLock { $0 = (copied, total) } }

    var copied: UInt64 { bytes.withLock { $0.copied } }
    var total: UInt64 { bytes.withLock { $0.total } }
}
