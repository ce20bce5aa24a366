/// Replies of the reader pool that reach the event loop together, so that they share its wakeup and its socket writes.
package final class ReplyBatch: @unchecked Sendable {
    package typealias Job = @Sendable () -> Void

    private let loop: @Sendable (@escaping Job) -> Void
    private let monitor: Monitor = Monitor()
    private var replies: [Job] = []

    init(loop: @escaping @Sendable (@escaping Job) -> Void) { self.loop = loop }

    package func add(_ reply: @escaping Job) { monitor.withLock { replies.append(reply) } }

    func flush() {
        let due = monitor.withLock { exchange(&replies, with: []) }
        if !due.isEmpty { loop { for reply in due { reply() } } }
    }
}
