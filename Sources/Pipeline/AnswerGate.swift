internal import DequeModule
internal import Synchronization

/// Bounds how many writes that answer with values are on their way at once: what they answer is held until their batch is on
/// the disk, and nobody knows before how long it is. The others wait for their turn.
package final class AnswerGate: Sendable {
    package enum Place: Sendable, Equatable {
        case inside, waits
        /// Those who wait hold too much already: `body` is never called.
        case none
    }

    private struct State {
        var free: Int
        var waiting: Deque<(body: @Sendable () -> Void, bytes: Int)> = []
        var bytes = 0
        /// Somebody lets others in: who leaves meanwhile leaves that to him, or they would pile up on one stack.
        var isOpening = false

        mutating func next() -> (@Sendable () -> Void)? {
            guard free > 0, let next = waiting.popFirst() else {
                isOpening = false
                return nil
            }
            free -= 1
            bytes -= next.bytes
            return next.body
        }
    }

    private let state: Mutex<State>
    private let bytesMax: Int

    /// - Parameters:
    ///   - count: who is inside at once.
    ///   - bytesMax: what those who wait may hold.
    package init(_ count: Int = 64, bytesMax: Int = 64 << 20) {
        state = Mutex(State(free: count))
        self.bytesMax = bytesMax
    }

    /// Lets somebody in, now or as soon as another one has left.
    ///
    /// - Parameter bytes: what is held while he waits.
    package func enter(_ bytes: Int, _ body: @escaping @Sendable () -> Void) -> Place {
        let place = state.withLock { state -> Place in
            guard state.free > 0, state.waiting.isEmpty else {
                guard state.bytes + bytes <= bytesMax else { return .none }
                state.waiting.append((body, bytes))
                state.bytes += bytes
                return .waits
            }
            state.free -= 1
            return .inside
        }
        if place == .inside { body() }
        return place
    }

    /// Enters only if that needs no wait.
    func tryEnter() -> Bool {
        state.withLock { state in
            guard state.free > 0, state.waiting.isEmpty else { return false }
            state.free -= 1
            return true
        }
    }

    package func leave() {
        let opens = state.withLock { state in
            state.free += 1
            guard !state.isOpening else { return false }
            state.isOpening = true
            return true
        }
        guard opens else { return }
        while let next = state.withLock({ $0.next() }) { next() }
    }
}
