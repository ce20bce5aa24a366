internal import FlotillaAuth
internal import FlotillaPlacement
internal import Keyspace
internal import Logging
internal import Synchronization

/// Observes the cluster at the update interval, and sends each result to the open streams.
///
/// Without a viewer, a host observes a healthy cluster less often, which still gives events and coarse rates.
final class Poller: Sendable {
    private struct State {
        var loop: Task<Void, Never>?
        /// The observation in progress.
        var refresh: Task<Void, Never>?
        var refreshedAt: ContinuousClock.Instant?
        var watchedUntil: ContinuousClock.Instant = .now
        var slowsDown: Bool = true
    }

    /// Streams get a line at least this often.
    private static let keepAlive: Duration = .seconds(15)
    private static let idleTimeout: Duration = .seconds(60)
    private static let healthyIdleInterval: Duration = .seconds(30)
    /// Every host observes every replica, so the idle interval grows with the cluster.
    private static let idleTimePerReplica: Duration = .milliseconds(250)

    let view: ClusterView
    let updates: Broadcast = Broadcast()
    private let observer: Observer
    private let interval: Duration
    private let log: Logger
    private let state: Mutex<State> = Mutex(State())

    init(_ observer: Observer, _ settings: DashboardSettings, log: Logger) {
        (self.observer, self.log) = (observer, log)
        (view, interval) = (ClusterView(settings), .milliseconds(settings.updateIntervalMs))
    }

    /// The longest time between observations; `nil` if the poller does not slow down.
    var idleInterval: Duration? {
        state.withLock { $0.slowsDown } ? max(Self.healthyIdleInterval, idleIntervalMin) : nil
    }

    private var idleIntervalMin: Duration {
        Self.idleTimePerReplica * (view.current.config?.map.groups.values.reduce(0) { $0 + $1.addresses.count } ?? 0)
    }

    func start(slowsDown: Bool) {
        state.withLock { state in
            state.slowsDown = slowsDown
            state.loop = state.loop ?? Task { await run() }
        }
    }

    /// Keeps the update interval for `idleTimeout`. For the first viewer, it returns once the view is current.
    func use() async {
        guard state.withLock({ $0.slowsDown }) else { return }
        if !isWatched { await refresh() }
        state.withLock { $0.watchedUntil = .now + Self.idleTimeout }
        start(slowsDown: true)
    }

    func stop() {
        state.withLock { $0.loop }?.cancel()
        updates.finish()
    }

    private var isWatched: Bool { updates.isHeard || state.withLock { !$0.slowsDown || .now < $0.watchedUntil } }

    private var isDue: Bool {
        guard let last = state.withLock({ $0.refreshedAt }) else { return true }
        let idle = view.current.health?.isHealthy == true ? idleInterval : idleIntervalMin
        let pause = isWatched ? interval : max(interval, idle ?? interval)
        // The loop wakes once per interval, so it takes the nearest wakeup.
        return last + pause - interval / 2 <= .now
    }

    private func run() async {
        let heartbeat = Task { await keepStreamsAlive() }
        defer { heartbeat.cancel() }
        var next = ContinuousClock.now
        repeat {
            if isDue { await refresh() }
            // A pause also follows a slow observation.
            next = max(next + interval, .now + interval / 10)
        } while (try? await Task.sleep(until: next)) != nil
    }

    /// Concurrent callers share one observation.
    private func refresh() async {
        let task = state.withLock { state -> Task<Void, Never> in
            if let running = state.refresh { return running }
            let task = Task { await self.observe() }
            (state.refresh, state.refreshedAt) = (task, ContinuousClock.now)
            return task
        }
        await task.value
    }

    private func observe() async {
        view.take(await observer.observe())
        state.withLock { $0.refresh = nil }
        guard updates.isHeard else { return }
        do { updates.send(try view.frame(for: .unrestricted)) } catch {
            log.error("can't encode the dashboard: \(error)")
        }
    }

    private func keepStreamsAlive() async {
        while (try? await Task.sleep(for: Self.keepAlive / 3)) != nil {
            updates.keepAlive(Array(": still here\n\n".utf8), after: Self.keepAlive)
        }
    }
}
