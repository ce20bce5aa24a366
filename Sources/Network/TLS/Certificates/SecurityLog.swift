internal import Synchronization

/// Where a server reports certificate reloads and failed connections.
package final class SecurityLog: Sendable {
    private static let failuresPerWindow: Int = 8
    private static let window: Duration = .seconds(30)

    let info: @Sendable (String) -> Void
    let warning: @Sendable (String) -> Void
    private let recent: Mutex<[String: ContinuousClock.Instant]> = Mutex([:])

    package init(info: @escaping @Sendable (String) -> Void, warning: @escaping @Sendable (String) -> Void) {
        (self.info, self.warning) = (info, warning)
    }

    /// Rate-limited, because anyone who reaches a port can cause it.
    package func connectionFailed(_ message: String) {
        let now: ContinuousClock.Instant = .now
        let isLogged: Bool = recent.withLock { recent in
            recent = recent.filter { now - $0.value < Self.window }
            guard recent[message] == nil, recent.count < Self.failuresPerWindow else { return false }
            recent[message] = now
            return true
        }
        if isLogged { warning(message) }
    }
}
