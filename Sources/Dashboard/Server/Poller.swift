internal import FlotillaAuth
internal import FlotillaDashboardModel
internal import Logging
internal import Synchronization

/// Observes the cluster at the update interval, and sends each result to the open streams.
final class Poller: Sendable {
    private struct State {
        var loop: Task<Void, Never>?
        /// The first observation after a pause.
        var refresh: Task<Void, Never>?
        var lastUse: ContinuousClock.Instant = .now
        var isContinuous: Bool = false
    }

    /// Streams get a line at least this often.
    private static let keepAlive: Duration = .seconds(15)
    private static let idleTimeout: Duration = .seconds(60)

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

    func startContinuously() {
        state.withLock { state in
            state.isContinuous = true
            start(&state)
        }
    }

    /// Keeps polling for `idleTimeout`. After a pause, it returns once the view is current.
    func use() async {
        let refresh = state.withLock { state in
            state.lastUse = .now
            if state.loop == nil { start(&state) }
            return state.isContinuous ? nil : state.refresh
        }
        await refresh?.value
    }

    func stop() {
        state.withLock { $0.loop }?.cancel()
        updates.finish()
    }

    private func start(_ state: inout State) {
        let refresh = Task { await observe() }
        state.refresh = refresh
        state.loop = Task {
            let heartbeat = Task { await keepStreamsAlive() }
            defer { heartbeat.cancel() }
            var next = ContinuousClock.now
            await refresh.value
            while true {
                // A pause also follows a slow observation.
                next = max(next + interval, .now + interval / 10)
                guard (try? await Task.sleep(until: next)) != nil, !pauseIfIdle() else { return }
                await observe()
            }
        }
    }

    private func pauseIfIdle() -> Bool {
        state.withLock { state in
            if state.isContinuous || updates.isHeard { state.lastUse = .now }
            if state.lastUse + Self.idleTimeout < .now { state.loop = nil }
            return state.loop == nil
        }
    }

    private func observe() async {
        view.take(await observer.observe())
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
