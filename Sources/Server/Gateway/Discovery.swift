internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import Synchronization

/// Collects the reports for a host's `MasterChoice`, and publishes its events. It does not need the controller.
final class Discovery: Sendable {
    /// A client's query starts the next round early.
    private static let interval: ClosedRange<Duration> = .milliseconds(100)...(.seconds(1))
    private static let handoverMax: Duration = .milliseconds(1_500)
    /// For the clients that have just received the event.
    private static let handoverGrace: Duration = .milliseconds(200)

    /// Has the subscribers of the Sentinel port, which no `PUBLISH` reaches.
    let sentinelBroker: PubSubBroker
    let wakeup: Wakeup = Wakeup()
    private let state: GatewayState
    private let redisBroker: PubSubBroker
    private let calls: StatusCalls
    private let choice: Mutex<MasterChoice>
    private let isLeaving: Atomic<Bool> = Atomic(false)

    init(_ state: GatewayState, _ broker: PubSubBroker) {
        let options = state.options
        (self.state, redisBroker, sentinelBroker) = (state, broker, PubSubBroker(state))
        calls = StatusCalls(security: options.outgoing)
        let own =
            options.respAdvertised ?? Address(host: Address(options.address)?.host ?? "", port: options.respPort ?? 0)
        let sentinel = options.sentinelPort.map { Address(host: own.host, port: $0) }
        choice = Mutex(MasterChoice(host: options.address, redis: own, sentinel: sentinel))
    }

    var isMaster: Bool { choice.withLock(\.isMaster) }

    func view(isSentinelPort: Bool) -> SentinelView {
        wakeup.signal()
        return choice.withLock { $0.view(isSentinelPort: isSentinelPort) }
    }

    var report: MasterChoice.Report { choice.withLock { $0.report(now: monotonicTime()) } }

    /// Returns when the task is cancelled.
    func run() async {
        while !Task.isCancelled {
            let start = ContinuousClock.now
            if state.redisRouting != .cluster { await runRound() }
            try? await Task.sleep(until: start + Self.interval.lowerBound)
            await wakeup.wait(upTo: start + Self.interval.upperBound - .now)
        }
    }

    /// Names another host, and waits until the peers do so too.
    func handOver(hasClients: Bool) async {
        let (wasMaster, deadline) = (isMaster, ContinuousClock.now + Self.handoverMax)
        isLeaving.store(true, ordering: .relaxed)
        choose()
        guard wasMaster, hasClients else { return }
        // A peer may have become ready since its last report.
        if choice.withLock({ $0.master == nil }) { await runRound() }
        guard choice.withLock({ $0.master != nil }) else { return }
        while choice.withLock(\.isNamedByPeer), .now < deadline {
            wakeup.signal()
            try? await Task.sleep(for: Self.interval.lowerBound)
        }
        try? await Task.sleep(for: Self.handoverGrace)
    }

    private func runRound() async {
        let start = monotonicTime()
        let replicas = state.databaseZeroGroup.flatMap { state.map?.groups[$0]?.addresses } ?? []
        var hosts: [String] = []
        for host in replicas.compactMap(state.host(of:)) + (state.cluster?.gateways ?? [])
        where hosts.count < MasterChoice.hostsMax && !hosts.contains(host) {
            hosts.append(host)
        }
        let own = replicas.filter { state.host(of: $0) == state.address }
        let peers = hosts.filter { $0 != state.address }
        calls.keepOnly(peers + own)
        async let statuses = own.concurrentMap { [calls] in await calls.status(of: $0, isBrief: true) }
        let responses = await peers.concurrentMap { [calls, state] in
            ($0, await calls.discoveryReport(of: $0, clusterID: state.clusterID))
        }
        let term = await statuses.compactMap { $0?.role == .leader ? $0?.term : nil }.max() ?? 0
        guard !Task.isCancelled else { return }
        choice.withLock {
            $0.record(Dictionary(uniqueKeysWithValues: responses), of: hosts, leaderTerm: term, start: start)
        }
        choose()
    }

    /// The lock keeps the events in order.
    private func choose() {
        choice.withLock { choice in
            let events = choice.choose(isReady: state.wasReady && !isLeaving.load(ordering: .relaxed))
            for event in events {
                for broker in [redisBroker, sentinelBroker] { _ = broker.deliver(event) }
            }
            if choice.hasDelayedEvent { wakeup.signal() }
            if !events.isEmpty, let master = choice.master { state.log.info("Sentinel clients now use \(master)") }
        }
    }
}
