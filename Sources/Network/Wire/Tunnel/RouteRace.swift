internal import FlotillaTLS
internal import GRPCCore
internal import Keyspace
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// Connects to an address directly and through tunnels, and keeps the first connection that completes its handshake.
///
/// The direct attempt and the preferred route start at once. Each further tunnel starts when the earlier attempts have
/// failed, or after `headStart`. No request is sent before a route has won. Confined to its event loop.
final class RouteRace: @unchecked Sendable {
    typealias Attempt = EventLoopFuture<StreamConnection.Dialed>
    typealias Handler = @Sendable (Route, StreamConnection, any Channel) -> Void

    private static let headStart: TimeAmount = .milliseconds(250)
    private static let retryInterval: TimeAmount = .milliseconds(500)

    private let dialer: Dialer
    private let routes: ClientRoutes
    private let preferred: Route
    private let won: Handler
    private let result: EventLoopPromise<StreamConnection.Dialed>
    private var isDecided: Bool = false
    private var attempts: [Int: Attempt] = [:]
    private var attemptCount: Int = 0
    private var untried: [Address] = []
    private var runningTunnels: Int = 0
    private var isDirectRunning: Bool = false
    /// The attempt that best explains a failure.
    private var failure: Attempt?
    /// Selects a tunnel that has connected, unless the second direct attempt succeeds.
    private var fallback: (() -> Void)?
    private var timer: Scheduled<Void>?

    private init(_ dialer: Dialer, _ routes: ClientRoutes, _ preferred: Route, _ won: @escaping Handler) {
        (self.dialer, self.routes, self.preferred, self.won) = (dialer, routes, preferred, won)
        result = dialer.loop.makePromise()
    }

    /// Returns the winner or a failed attempt. `won` runs on the event loop.
    static func run(_ dialer: Dialer, _ routes: ClientRoutes, preferring route: Route, won: @escaping Handler)
        -> Attempt
    {
        let race = RouteRace(dialer, routes, route, won)
        dialer.loop.execute { race.start() }
        return race.result.futureResult
    }

    private var target: Address { dialer.target }
    private var now: Duration { .nanoseconds(dialer.loop.now.uptimeNanoseconds) }

    /// A firewall probably drops the direct attempt, so failed tunnels do not wait for it.
    private var expectsTunnel: Bool { preferred != .direct && !routes.table.withLock { $0.isEndpoint(target) } }

    private func start() {
        if routes.table.withLock({ $0.hasJustFailed(target, now: now) }), expectsTunnel { return fail() }
        startDirect()
        planTunnels()
        if preferred == .direct { schedule(in: Self.headStart) { $0.startTunnel() } } else { startTunnel() }
    }

    private func planTunnels() {
        untried = routes.table.withLock {
            $0.hasJustFailed(target, now: now) ? [] : $0.forwarders(to: target, preferring: preferred)
        }
    }

    private func schedule(in delay: TimeAmount, _ step: @escaping @Sendable (RouteRace) -> Void) {
        timer?.cancel()
        timer = dialer.loop.scheduleTask(in: delay) { [self] in if !isDecided { step(self) } }
    }

    private func startDirect() {
        isDirectRunning = true
        begin(.direct)
    }

    private func startTunnel() {
        guard !untried.isEmpty else { return proceed() }
        let host = untried.removeFirst()
        routes.table.withLock { $0.willConnect(through: host) }
        runningTunnels += 1
        schedule(in: Self.headStart) { $0.startTunnel() }
        begin(.tunnel(through: host))
    }

    private func begin(_ route: Route) {
        attemptCount += 1
        let number = attemptCount
        let attempt = dialer.connect(by: route) { [self] in greeted($0, number, route) }
        attempts[number] = attempt
        attempt.flatMap { $0.closed }.whenComplete { [self] outcome in
            guard !isDecided, attempts.removeValue(forKey: number) != nil else { return }
            let cause = try? outcome.get()
            if cause != nil || (route == .direct && failure == nil) { failure = attempt }
            if cause?.isDenial == true { fail() } else { ended(route) }
        }
    }

    private func greeted(_ connection: StreamConnection, _ number: Int, _ route: Route) {
        let isForeign = routes.table.withLock { route == .direct && $0.isForeign(connection.greeting, at: target) }
        guard !isForeign else { return connection.leave() }
        guard !isDecided, let attempt = attempts[number] else {
            if route == .direct, attempts[number] != nil {
                routes.table.withLock { $0.connected(to: target, by: route) }
            }
            return connection.leave()
        }
        guard route != .direct, preferred == .direct, !isDirectRunning else {
            return select(connection, attempt, number, route)
        }
        // The replica may have started between the two attempts.
        fallback = { [self] in select(connection, attempt, number, route) }
        schedule(in: Self.headStart) { $0.fallback?() }
        startDirect()
    }

    private func select(_ connection: StreamConnection, _ attempt: Attempt, _ number: Int, _ route: Route) {
        decide()
        attempts[number] = nil
        for loser in exchange(&attempts, with: [:]).values { loser.whenSuccess { $0.channel.close(promise: nil) } }
        routes.table.withLock { $0.connected(to: target, by: route) }
        attempt.whenSuccess { [won] in won(route, connection, $0.channel) }
        result.completeWith(attempt)
    }

    private func ended(_ route: Route) {
        if route == .direct { isDirectRunning = false } else { runningTunnels -= 1 }
        if let fallback { return isDirectRunning ? () : fallback() }
        guard runningTunnels == 0 else { return }
        if route != .direct, untried.isEmpty { routes.table.withLock { $0.tunnelsFailed(to: target, now: now) } }
        startTunnel()
    }

    /// All planned tunnels have started.
    private func proceed() {
        guard runningTunnels == 0 else { return }
        let hasFailedTunnels = attemptCount > 1
        guard isDirectRunning, !(expectsTunnel && hasFailedTunnels) else { return fail() }
        schedule(in: Self.retryInterval) { race in
            race.planTunnels()
            race.startTunnel()
        }
    }

    /// A running direct attempt continues, and becomes the preferred route if it succeeds.
    private func fail() {
        decide()
        guard let failure else { return result.fail(Dialer.NoRoute()) }
        result.completeWith(failure)
    }

    private func decide() {
        (isDecided, fallback) = (true, nil)
        timer.take()?.cancel()
    }
}
