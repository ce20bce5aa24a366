internal import NIOCore

/// Closes a client's connection when it is silent and another route to its server works.
///
/// A write without any response is followed by a PING, and then by a new `RouteRace` in which the current route has the
/// head start. A slow or paused server is equally slow on all routes, so it keeps its connection.
final class RouteMonitor: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = NIOAny
    typealias OutboundIn = NIOAny

    private static let interval: TimeAmount = .milliseconds(250)
    /// A watch writes nothing after its request, so its connection needs regular PINGs.
    private static let watchInterval: TimeAmount = .seconds(1)
    /// After the current route has won a race, the link is probably congested, and further races would add to that.
    private static let raceDelay: TimeAmount = .seconds(3)

    let route: Route
    private let dialer: Dialer
    private let routes: ClientRoutes
    private weak var connection: StreamConnection?
    private var context: ChannelHandlerContext?
    /// When the first write after the last read happened.
    private var silentSince: NIODeadline?
    private var hasPinged: Bool = false
    private var isRacing: Bool = false
    private var nextRace: NIODeadline = .distantPast
    private var timer: Scheduled<Void>?
    private var watchPings: RepeatedTask?

    init(_ route: Route, _ connection: StreamConnection, _ dialer: Dialer, _ routes: ClientRoutes) {
        (self.route, self.connection, self.dialer, self.routes) = (route, connection, dialer, routes)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        routes.add(self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        timer.take()?.cancel()
        watchPings.take()?.cancel()
        routes.remove(self)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        (silentSince, hasPinged) = (nil, false)
        context.fireChannelRead(data)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if silentSince == nil { startWaiting() }
        context.write(data, promise: promise)
    }

    /// Any thread may call it.
    func checkNow() {
        dialer.loop.execute { [self] in
            guard context != nil else { return }
            if silentSince == nil { startWaiting() }
            connection?.ping()
            race()
        }
    }

    private func startWaiting() {
        let now = dialer.loop.now
        silentSince = now
        if timer == nil { check(at: now + Self.interval) }
        guard watchPings == nil, connection?.hasWatch == true else { return }
        watchPings = dialer.loop.scheduleRepeatedTask(initialDelay: Self.watchInterval, delay: Self.watchInterval) {
            [self] _ in
            guard connection?.hasWatch == true else { return watchPings.take()?.cancel() ?? () }
            if silentSince == nil { connection?.ping() }
        }
    }

    private func check(at deadline: NIODeadline) {
        timer = dialer.loop.scheduleTask(deadline: deadline) { [self] in
            timer = nil
            guard let silentSince else { return }
            let now = dialer.loop.now
            guard now >= silentSince + Self.interval else { return check(at: silentSince + Self.interval) }
            check(at: now + Self.interval)
            if exchange(&hasPinged, with: true) { race() } else { connection?.ping() }
        }
    }

    private func race() {
        guard dialer.loop.now >= nextRace, !exchange(&isRacing, with: true) else { return }
        let since = silentSince
        let race = RouteRace.run(dialer, routes, preferring: route) { [self] winner, probe, _ in
            probe.leave()
            if winner == route { nextRace = dialer.loop.now + Self.raceDelay }
            guard winner != route, silentSince == since, let context else { return }
            self.context = nil
            // Closes below the TLS handler, which would wait for the peer's close_notify.
            context.close(promise: nil)
            routes.suspect(route)
        }
        race.whenComplete { [self] _ in isRacing = false }
    }
}
