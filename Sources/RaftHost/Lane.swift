internal import RaftLog

/// The work of one thread that all groups of a `NodeLoop` share: jobs, one after the other.
final class Lane: Sendable {
    typealias Job = @Sendable () -> Void

    private let jobs = Mailbox<Job>()

    /// False once closed: nobody will do it.
    @discardableResult
    func post(_ job: @escaping Job) -> Bool { jobs.post(job) }

    func close() { jobs.close() }

    /// Returns after `close`, once all jobs are done.
    ///
    /// - Parameter timer: called between jobs and when its time has come. It does what is due, and says when something is next, in
    ///   monotonic milliseconds.
    func run(timer: () -> Milliseconds? = { nil }) {
        var batch: [Job] = []
        while jobs.take(into: &batch, until: timer()) { for job in batch { job() } }
    }
}

/// What one group has for a lane. All that has queued is served at once, and what comes meanwhile waits behind the other groups.
final class Backlog<Element: Sendable>: @unchecked Sendable {
    /// The room of more is given back.
    private static var keptMax: Int { 256 }

    private let lane: Lane
    private let monitor = Monitor()
    private var elements: [Element] = []
    /// `nil`: not open yet, or closed.
    private var serve: (@Sendable ([Element]) -> Void)?
    private var isServed = false
    /// Those that are served; then, empty, their room for the next ones.
    private var batch: [Element] = []

    init(on lane: Lane) { self.lane = lane }

    /// - Parameter serve: one call at a time, in the order of the elements. It is kept until `close`.
    func open(_ serve: @escaping @Sendable ([Element]) -> Void) { monitor.withLock { self.serve = serve } }

    /// False if it isn't open: nobody will take it.
    @discardableResult
    func post(_ element: Element) -> Bool {
        let count = monitor.withLock {
            guard serve != nil else { return 0 }
            elements.append(element)
            return elements.count
        }
        if count == 1 { lane.post { [self] in serveAll() } }
        return count > 0
    }

    private func serveAll() {
        let serve = monitor.withLock {
            guard let serve = self.serve else { return self.serve }
            swap(&batch, &elements)
            isServed = true
            return serve
        }
        guard let serve else { return }
        serve(batch)
        batch.removeAll(keepingCapacity: batch.count <= Self.keptMax)
        monitor.withLock {
            isServed = false
            if self.serve == nil { monitor.wakeAll() }
        }
    }

    /// Call once. Returns once all that was posted is served. What is left the caller does itself: the lane may be stuck with another group.
    func close() {
        let (serve, rest) = monitor.withLock {
            let serve = self.serve.take()
            while isServed { _ = monitor.wait() }
            defer { elements = [] }
            return (serve, elements)
        }
        if !rest.isEmpty { serve?(rest) }
    }
}
