internal import Glibc

/// A thread of our own: nothing that blocks may run on the cooperative pool, Dispatch's or an event loop.
package final class HostThread: @unchecked Sendable {
    private var thread = pthread_t()
    private var isJoined = false

    private final class Start {
        let name: String
        let body: @Sendable () -> Void

        init(name: String, body: @escaping @Sendable () -> Void) {
            self.name = name
            self.body = body
        }
    }

    package init(name: String, _ body: @escaping @Sendable () -> Void) throws(ThreadFailure) {
        let failed = Self.start(Start(name: name, body: body), &thread)
        guard failed == 0 else { throw ThreadFailure(name: name, errno: failed) }
    }

    /// Starts a thread that nobody joins. Nothing has run if this throws.
    package static func detach(name: String, _ body: @escaping @Sendable () -> Void) throws(ThreadFailure) {
        pthread_detach(try HostThread(name: name, body).thread)
    }

    /// Runs blocking work on a new thread, and suspends until it ends. Cancellation does not stop it.
    package static func run<Value: Sendable>(name: String, _ body: @escaping @Sendable () throws -> Value)
        async throws -> Value
    {
        try await withCheckedThrowingContinuation { continuation in
            do { try detach(name: name) { continuation.resume(with: Result(catching: body)) } } catch {
                continuation.resume(throwing: error)
            }
        }
    }

    /// The system's error number, or 0.
    private static func start(_ start: Start, _ thread: inout pthread_t) -> Int32 {
        let argument = Unmanaged.passRetained(start)
        let failed = pthread_create(
            &thread, nil,
            { argument in
                guard let argument else { return nil }
                let start = Unmanaged<Start>.fromOpaque(argument).takeRetainedValue()
                HostThread.nameThis(start.name)
                start.body()
                return nil
            }, argument.toOpaque())
        if failed != 0 { argument.release() }
        return failed
    }

    /// For `top -H`, `perf` and a debugger. Swift's Glibc has no `pthread_setname_np`; a thread may write its own here.
    private static func nameThis(_ name: String) {
        let file = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        defer { close(file) }
        var text = name
        _ = text.withUTF8 { write(file, $0.baseAddress, $0.count) }
    }

    package func join() {
        guard !isJoined else { return }
        isJoined = true
        pthread_join(thread, nil)
    }
}

package struct ThreadFailure: Error, CustomStringConvertible {
    package let name: String
    package let errno: Int32

    package var description: String { "cannot start the thread \(name): \(String(cString: strerror(errno)))" }
}
