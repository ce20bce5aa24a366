internal import Bytes
internal import GRPCCore
internal import Synchronization
internal import Wire

/// Shares one readiness check among concurrent health calls, because a follower's check calls its leader.
actor SharedReadiness {
    private let check: @Sendable () async -> Bool
    private var running: Task<Bool, Never>?

    init(_ check: @escaping @Sendable () async -> Bool) { self.check = check }

    func isReady() async -> Bool {
        if let running { return await running.value }
        let task: Task<Bool, Never> = Task { [check] in await check() }
        running = task
        defer { running = nil }
        return await task.value
    }
}

/// `Check` or `Watch` of the standard health service. Every service of a node has the node's readiness.
final class HealthCall: StreamSpeaker {
    private struct State {
        var bell: StreamBell?
        /// `nil` before the request.
        var isServiceKnown: Bool?
        var task: Task<Void, Never>?
        var current: HealthFrames.ServingStatus?
        var sent: HealthFrames.ServingStatus?
        var status: CallStatus?
    }

    static let checkPath: String = "/grpc.health.v1.Health/Check"
    static let watchPath: String = "/grpc.health.v1.Health/Watch"
    private static let watchInterval: Duration = .milliseconds(500)
    private static let taskBytes: Int = 8 << 10

    private let watches: Bool
    private let services: [String]
    private let readiness: SharedReadiness
    /// Counts the task, which may outlive a cancelled stream.
    private let lease: any Sendable
    private let state: Mutex<State> = Mutex(State())

    init(watches: Bool, services: [String], _ readiness: SharedReadiness, _ account: StreamAccount) {
        (self.watches, self.services, self.readiness) = (watches, services, readiness)
        lease = account.hold(Self.taskBytes)
    }

    var status: CallStatus? { state.withLock { $0.status } }

    func begin(_ bell: StreamBell) { state.withLock { $0.bell = bell } }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        let service: String = try HealthFrames.service(in: message)
        try state.withLock { state in
            guard state.isServiceKnown == nil else { throw RPCError.notOneRequest }
            state.isServiceKnown = service.isEmpty || services.contains(service)
        }
    }

    func heardAll(_ failure: RPCError?) {
        update { state in
            if failure != nil || state.isServiceKnown == nil {
                state.status = .failed(failure ?? .notOneRequest)
            } else if state.isServiceKnown == true {
                state.task = Task { await self.poll() }
            } else if watches {
                state.current = .serviceUnknown
            } else {
                state.status = .failed(RPCError(code: .notFound, message: "this node has no such service"))
            }
        }
    }

    func speak(into message: inout ByteWriter) -> Bool {
        state.withLock { state in
            guard let current = state.current, current != state.sent else { return false }
            HealthFrames.append(current, to: &message)
            state.sent = current
            if !watches { state.status = .ok }
            return true
        }
    }

    func end() {
        state.withLock { state in
            state.bell = nil
            return state.task.take()
        }?.cancel()
    }

    private func poll() async {
        while true {
            let isReady: Bool = await readiness.isReady()
            update { $0.current = isReady ? .serving : .notServing }
            guard watches, (try? await Task.sleep(for: Self.watchInterval)) != nil else { return }
        }
    }

    private func update(_ body: (inout State) -> Void) {
        state.withLock { state in
            body(&state)
            return state.bell
        }?.ring()
    }
}
