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
    ///
    /// - Parameter defaultCount: `nil` unless the process is a server.
    package static func prepare(count: Int?, defaultCount: Int?) {
        isServer.store(defaultCount != nil, ordering: .relaxed)
        guard count != nil || getenv("NIO_SINGLETON_GROUP_LOOP_COUNT") == nil else { return }
        NIOSingletons.groupLoopCountSuggestion = count ?? defaultCount ?? max(1, System.coreCount / 2)
    }

    package static var count: Int { executors.count }

    /// A client takes the loops in turn. A server keeps its streams on the first one, which also gets the first accepted
    /// connections, so that a request rarely changes threads.
    package static func next() -> LoopExecutor {
        executors[isServer.load(ordering: .relaxed) ? 0 : turn.add(1, ordering: .relaxed).oldValue % executors.count]
    }

    /// For calls outside the path of requests. A server uses its last loop, which is usually idle.
    static func nextInBackground() -> LoopExecutor {
        isServer.load(ordering: .relaxed) ? executors[executors.count - 1] : next()
    }

    private static let isServer: Atomic<Bool> = Atomic(false)
    private static let turn = Atomic<Int>(0)
    private static let executors = MultiThreadedEventLoopGroup.singleton.makeIterator().map(LoopExecutor.init)
}

/// Runs jobs and tasks on an event loop. They must not block.
package final class LoopExecutor: TaskExecutor {
    let loop: any EventLoop

    fileprivate init(_ loop: any EventLoop) { self.loop = loop }

    package func execute(_ job: @escaping @Sendable () -> Void) { loop.execute(job) }

    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        loop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
