internal import NIOCore
internal import NIOPosix
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#else
    internal import Darwin
#endif

/// The event loops that all connections of a process share.
package enum EventLoops {
    /// Call it before the first connection. `count` overrides NIO's own variable, which overrides `defaultCount`.
    package static func prepare(count: Int?, defaultCount: Int?) {
        guard count != nil || getenv("NIO_SINGLETON_GROUP_LOOP_COUNT") == nil else { return }
        NIOSingletons.groupLoopCountSuggestion = count ?? defaultCount ?? max(1, System.coreCount / 2)
    }

    package static var count: Int { executors.count }

    /// One after the other.
    package static func next() -> LoopExecutor { executors[turn.add(1, ordering: .relaxed).oldValue % executors.count] }

    private static let turn = Atomic<Int>(0)
    private static let executors = MultiThreadedEventLoopGroup.singleton.makeIterator().map(LoopExecutor.init)
}

/// Runs jobs and tasks on an event loop. They must not block.
package final class LoopExecutor: TaskExecutor {
    private let loop: any EventLoop

    fileprivate init(_ loop: any EventLoop) { self.loop = loop }

    package func execute(_ job: @escaping @Sendable () -> Void) { loop.execute(job) }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        loop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
