internal import Glibc
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// Applies a `LoopChoice` to all listeners of the process.
///
/// `ServerBootstrap` takes each connection's loop from its group, which deals them out in turn and cannot be replaced.
/// So the group is advanced until the chosen loop is next.
package final class LoopPlacement: Sendable {
    private static let sampleInterval: TimeAmount = .milliseconds(500)
    private static let installed: Mutex<LoopPlacement?> = Mutex(nil)

    private let group: MultiThreadedEventLoopGroup = .singleton
    private let loops: [any EventLoop]
    private let choice: Mutex<LoopChoice>

    /// Call it once, before the first listener starts. Without it, connections are dealt out in turn.
    package static func install(connectionsPerLoop: Int?) {
        let placement = LoopPlacement(connectionsPerLoop: connectionsPerLoop ?? LoopChoice.connectionsPerLoopDefault)
        guard placement.loops.count > 1 else { return }
        installed.withLock { $0 = placement }
        for index in placement.loops.indices { placement.sample(index, after: nil) }
    }

    static func of(_ group: any EventLoopGroup) -> LoopPlacement? {
        installed.withLock { $0?.group === group ? $0 : nil }
    }

    private init(connectionsPerLoop: Int) {
        loops = Array(group.makeIterator())
        choice = Mutex(LoopChoice(loops: loops.count, connectionsPerLoop: connectionsPerLoop))
    }

    /// All listeners accept on one loop, so that none takes a turn of the group while another advances it.
    var acceptingLoop: any EventLoop { loops[0] }

    /// Call it for every accepted connection, also for one that is refused.
    func noteAccepted(_ channel: any Channel) {
        guard let index = loops.firstIndex(where: { $0 === channel.eventLoop }) else { return }
        update { $0.loads[index].connections += 1 }
        channel.closeFuture.whenComplete { [self] _ in update { $0.loads[index].connections -= 1 } }
    }

    private func update(_ change: (inout LoopChoice) -> Void) {
        choice.withLock { change(&$0) }
        if acceptingLoop.inEventLoop { advance() } else { acceptingLoop.execute { self.advance() } }
    }

    private func advance() {
        let previous = loops[(choice.withLock(\.next) + loops.count - 1) % loops.count]
        for _ in loops where group.next() === previous { return }
    }

    private func sample(_ index: Int, after last: (time: NIODeadline, cpu: TimeAmount)?) {
        loops[index].scheduleTask(in: last == nil ? .zero : Self.sampleInterval) { [self] in
            var clock = timespec()
            clock_gettime(CLOCK_THREAD_CPUTIME_ID, &clock)
            let (time, cpu) = (
                NIODeadline.now(), TimeAmount.seconds(Int64(clock.tv_sec)) + .nanoseconds(Int64(clock.tv_nsec))
            )
            let utilization = last.map { Double((cpu - $0.cpu).nanoseconds) / Double((time - $0.time).nanoseconds) }
            update { $0.loads[index].utilization = utilization ?? 0 }
            sample(index, after: (time, cpu))
        }
    }
}
