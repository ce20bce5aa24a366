internal import RaftLog

/// The work of one thread that all groups of a `NodeLoop` share: jobs, one after the other.
final class Lane: Sendable {
    typealias Job = @Sendable () -> Void

    /// A function that was an element itself would be wrapped in another one each time.
    private struct Posted { let job: Job }

    private let jobs = Mailbox<Posted>()

    /// False once closed: nobody will do it.
    @discardableResult
    func post(_ job: @escaping Job) -> Bool { jobs.post(Posted(job: job)) }

    func close() { jobs.close() }

    /// Returns after `close`, once all jobs are done.
    ///
    /// - Parameter timer: called between jobs and when its time has come. It does what is due, and says when something is next, in
    ///   monotonic milliseconds.
    func run(timer: () -> Milliseconds? = { nil }) {
        var batch: [Posted] = []
        while jobs.take(into: &batch, until: timer()) { for posted in batch { posted.job() } }
    }
}

/// What one group has for a lane. All that has queued is served at once, and what comes meanwhile waits behind the other groups.
final class Backlog<Element: Sendable>: @unchecked Sendable {
    /// The room of more is given back.
    private static var keptMax: Int { 256 }

    private struct Service {
        let serve: @Sendable ([Element]) -> Void
        /// What the lane is given, the same each time.
        let job: Lane.Job
    }

    private let lane: Lane
    private let monitor = Monitor()
    private var elements: [Element] = []
    /// `nil`: not open yet, or closed.
    private var service: Service?
    private var isServed = false
    /// Those that are served; then, empty, their room for the next ones.
    private var batch: [Element] = []

    init(on lane: Lane) { self.lane = lane }

    /// - Parameter serve: one call at a time, in the order of the elements. It is kept until `close`.
    func open(_ serve: @escaping @Sendable ([Element]) -> Void) {
        let service = Service(serve: serve) { [self] in serveAll() }
        monitor.withLock { self.service = service }
    }

    /// False if it isn't open: nobody will take it.
    @discardableResult
    func post(_ element: Element) -> Bool {
        let (service, isFirst) = monitor.withLock {
            if self.service != nil { elements.append(element) }
            return (self.service, elements.count == 1)
        }
        if let service, isFirst { lane.post(service.job) }
        return service != nil
    }

    private func serveAll() {
        let service = monitor.withLock {
            if self.service != nil {
                swap(&batch, &elements)
                isServed = true
            }
            return self.service
        }
        guard let service else { return }
        service.serve(batch)
        batch.removeAll(keepingCapacity: batch.count <= Self.keptMax)
        monitor.withLock {
            isServed = false
            if self.service == nil { monitor.wakeAll() }
        }
    }

    /// Call once. Returns once all that was posted is served. What is left the caller does itself: the lane may be stuck with another group.
    func close() {
        let (service, rest) = monitor.withLock {
            let service = self.service.take()
            while isServed { _ = monitor.wait() }
            defer { elements = [] }
            return (service, elements)
        }
        if !rest.isEmpty { service?.serve(rest) }
    }
}
