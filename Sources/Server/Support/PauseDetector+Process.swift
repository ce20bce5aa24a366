internal import FlotillaListeners
internal import FlotillaPipeline
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import RaftHost
internal import Synchronization

extension PauseDetector {
    static let log: Mutex<Logger?> = Mutex(nil)

    /// To the clients, an event loop that is stalled is the same as a paused process.
    static let process: PauseDetector = {
        let (detector, group) = (PauseDetector(), MultiThreadedEventLoopGroup.singleton)
        let (loop, interval) = (group.any(), TimeAmount.milliseconds(Int64(tickMilliseconds)))
        loop.scheduleRepeatedAsyncTask(initialDelay: .zero, delay: interval) { _ in
            EventLoopFuture.andAllComplete(group.makeIterator().map { $0.submit {} }, on: loop).map {
                guard let pause = detector.tick(now: HostClock.nanoseconds()) else { return }
                log.withLock { $0 }?.warning(
                    "this process was paused for \(pause / 1_000_000) ms, and drops the writes of clients that gave up")
            }
        }
        return detector
    }()

    var isSettling: Bool { isSettling(now: HostClock.nanoseconds()) }

    /// Call it on the channel's event loop.
    func noteAccepted(_ channel: any Channel) {
        guard case let now = HostClock.nanoseconds(), isSettling(now: now) else { return }
        noteConnection(arrivedAt: now - min(now, channel.dataAgeMilliseconds * 1_000_000))
    }
}
