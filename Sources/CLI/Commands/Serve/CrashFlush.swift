import FlotillaServer
import Glibc

/// Writes the queued log lines when the process crashes, and then passes the signal to Swift's crash reporter.
enum CrashFlush {
    /// By signal number. Written only before the handler is installed.
    nonisolated(unsafe) private static let previous: UnsafeMutablePointer<sigaction> = .allocate(capacity: 32)

    /// Call it once.
    static func install() {
        // The handler must not run a lazy initializer.
        LogQueue.standardError.flush(within: .zero)
        var action = sigaction()
        action.sa_flags = SA_SIGINFO | SA_ONSTACK
        action.__sigaction_handler.sa_sigaction = { number, info, _ in
            LogQueue.standardError.flush()
            sigaction(number, CrashFlush.previous + Int(number), nil)
            // A faulting instruction runs again. A signal that was sent must be sent again.
            if (info?.pointee.si_code ?? 0) <= 0 { raise(number) }
        }
        for number in [SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGTRAP] {
            sigaction(number, &action, previous + Int(number))
        }
    }
}
