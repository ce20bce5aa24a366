internal import Synchronization

/// How a command ends where it can't return: its other threads go on, or a signal has come in the middle of its work.
///
/// A process is its program's to end, and no library's: the program says how, before it runs a command.
package enum ProcessEnd {
    private static let way = Mutex<(@Sendable (Int32) -> Never)?>(nil)

    /// - Parameter end: takes the exit code. It runs no handlers: they would take away what other threads still use.
    package static func goes(by end: @escaping @Sendable (Int32) -> Never) { way.withLock { $0 = end } }

    package static func now(_ code: Int32) -> Never {
        guard let end = way.withLock({ $0 }) else {
            preconditionFailure("the program hasn't said how it ends (\(code))")
        }
        end(code)
    }
}
