/// The inputs of something that one thread at a time may touch, and whose turn that is.
///
/// Who posts while nobody has the turn gets it, and takes what has queued, round after round, until nothing is left. Everybody
/// else only posts. So an input costs no change of threads, and the more there is to do, the more goes into one round. Who has
/// been at it for long enough has another thread go on in its place.
final class TurnQueue<Element: Sendable>: @unchecked Sendable {
    enum Posted {
        case closed
        /// Whoever has the turn takes it.
        case queued
        /// The caller has the turn: it calls `next` until that says no or `endIfEmpty` yes, or has another do that.
        case turn
    }

    private let monitor = Monitor()
    private var elements: [Element] = []
    /// Whenever there are elements, somebody has the turn or will ask for it.
    private var isTaken = false
    private var isClosed = false

    func post(_ element: Element) -> Posted {
        monitor.withLock {
            guard !isClosed else { return .closed }
            elements.append(element)
            return take()
        }
    }

    /// - Parameter add: appends any number of them, and touches nothing else.
    func post(adding add: (inout [Element]) -> Void) -> Posted {
        monitor.withLock {
            guard !isClosed else { return .closed }
            add(&elements)
            return elements.isEmpty ? .queued : take()
        }
    }

    /// The same without taking the turn. `turn`: nobody else will come for them, so the caller posts soon, if only nothing.
    func leave(adding add: (inout [Element]) -> Void) -> Posted {
        monitor.withLock {
            guard !isClosed else { return .closed }
            let isAwaited = isTaken || !elements.isEmpty
            add(&elements)
            return isAwaited || elements.isEmpty ? .queued : .turn
        }
    }

    private func take() -> Posted {
        guard !isTaken else { return .queued }
        isTaken = true
        return .turn
    }

    /// Everything that has queued. False: there was nothing, and the turn is over.
    func next(into buffer: inout [Element]) -> Bool {
        buffer.removeAll(keepingCapacity: true)
        return monitor.withLock {
            swap(&buffer, &elements)
            if buffer.isEmpty { end() }
            return isTaken
        }
    }

    /// True: nothing has queued, and the turn is over.
    func endIfEmpty() -> Bool {
        monitor.withLock {
            if elements.isEmpty { end() }
            return !isTaken
        }
    }

    private func end() {
        isTaken = false
        if isClosed { monitor.wakeAll() }
    }

    /// Nothing is taken any more. What has queued is still taken by whoever has the turn.
    func close() { monitor.withLock { isClosed = true } }

    /// After `close`, and without the turn: returns once nobody has it.
    func rest() {
        monitor.withLock { while isTaken { _ = monitor.wait() } }
    }
}
