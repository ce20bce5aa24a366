internal import FlotillaAuth
internal import Keyspace
internal import Logging
internal import RaftHost
internal import Synchronization

/// Writes admin actions, denied calls and failed logins to the node's log. All untrusted text is quoted.
final class AuditLog: Sendable {
    /// Anyone can cause a failure, so the excess is only counted.
    private static let failuresPerSecond: Int = 20
    private static let fieldBytesMax: Int = 4_096

    private let log: Logger
    private let failures: Mutex<(second: UInt64, count: Int, dropped: Int)> = Mutex((0, 0, 0))

    init(_ log: Logger) { self.log = log }

    /// - Parameter isRoutine: logs it below the default level of a host.
    func action(
        _ action: String, request: String = "", by principal: Principal, from address: String, result: String,
        isRoutine: Bool = false
    ) {
        let fields: String = field("action", action) + field("request", request) + field("result", result)
        write("admin", principal.description, address, fields, level: isRoutine ? .info : .notice)
    }

    func denied(_ action: String, to principal: Principal, from address: String) {
        failure("denied", principal.description, address, field("action", action))
    }

    func failedLogin(of user: String, from address: String, reason: String) {
        failure("login-failed", user, address, field("result", reason))
    }

    private func failure(_ event: String, _ user: String, _ address: String, _ fields: String) {
        let second: UInt64 = HostClock.monotonic() / 1_000
        let dropped: Int? = failures.withLock { failures in
            if failures.second != second { (failures.second, failures.count) = (second, 0) }
            failures.count += 1
            guard failures.count > Self.failuresPerSecond else { return exchange(&failures.dropped, with: 0) }
            failures.dropped += 1
            return nil
        }
        if let dropped { write(event, user, address, fields + (dropped > 0 ? " dropped=\(dropped)" : "")) }
    }

    private func field(_ name: String, _ value: String) -> String {
        value.isEmpty ? "" : " \(name)=\(quoted(value.utf8, limit: Self.fieldBytesMax))"
    }

    private func write(
        _ event: String, _ user: String, _ address: String, _ fields: String, level: Logger.Level = .notice
    ) {
        log.log(level: level, "audit event=\(event) user=\(quoted(user)) address=\(address)\(fields)")
    }
}
