internal import Synchronization

/// Reports the keys of committed writes. While nobody listens, it costs a write one atomic load.
final class WriteObserver: Sendable {
    typealias Handler = @Sendable ([[UInt8]]) -> Void

    private struct Listener { let handle: Handler }

    private let isActive: Atomic<Bool> = Atomic(false)
    private let handler: Mutex<Listener?> = Mutex(nil)

    func set(_ new: Handler?) {
        handler.withLock {
            $0 = new.map(Listener.init)
            isActive.store(new != nil, ordering: .sequentiallyConsistent)
        }
    }

    @inline(__always)
    func report(_ keys: @autoclosure () -> [[UInt8]]) {
        if isActive.load(ordering: .sequentiallyConsistent) { handler.withLock { $0 }?.handle(keys()) }
    }
}
