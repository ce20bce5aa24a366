public import Synchronization

/// A bounded queue between threads: anybody pushes, without ever blocking; one takes everything that has queued at once. So
/// whatever gathered while a write was under way goes into the next.
public final class Outbox<Element: Sendable>: Sendable {
    @usableFromInline struct State {
        @usableFromInline var elements: [Element] = []
        @usableFromInline var bytes = 0
        @usableFromInline var isClosed = false
    }

    @usableFromInline let state = Mutex(State())
    @usableFromInline let countMax: Int
    @usableFromInline let bytesMax: Int

    public init(countMax: Int, bytesMax: Int) {
        self.countMax = countMax
        self.bytesMax = bytesMax
    }

    /// False if the queue is full or closed; nothing was added then.
    @discardableResult @inlinable
    public func push(_ element: Element, bytes: Int) -> Bool {
        state.withLock { state in
            guard !state.isClosed, state.elements.count < countMax,
                state.bytes + bytes <= bytesMax || state.elements.isEmpty
            else { return false }
            state.elements.append(element)
            state.bytes += bytes
            return true
        }
    }

    /// Everything that has queued, perhaps nothing; `nil` once closed and empty.
    @inlinable public func drainNow() -> [Element]? {
        state.withLock { state in
            if state.elements.isEmpty, state.isClosed { return nil }
            defer { (state.elements, state.bytes) = ([], 0) }
            return state.elements
        }
    }

    /// The same, in exchange for an empty array, whose room the next ones get.
    @inlinable public func drain(into empty: inout [Element]) {
        state.withLock { state in
            guard !state.elements.isEmpty else { return }
            swap(&state.elements, &empty)
            state.bytes = 0
        }
    }

    /// Forgets what has queued.
    public func removeAll() { _ = drainNow() }

    public func close() { state.withLock { $0.isClosed = true } }
}
