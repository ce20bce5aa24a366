import ArgumentParser
import FlotillaCommandSupport
package import Keyspace
import Logging

/// A place where this program listens. One rule holds for all of them (decision 0039): where others can come in, they are asked
/// for a password, or `--insecure` says that the door is meant to be open.
package struct Door {
    package var address: Address
    /// What whoever comes in can do: "read every key".
    package var deed: String
    package var asksForPassword: Bool
    /// The option that has it ask for one; `nil`: there is none.
    package var passwordOption: String?

    package init(_ address: Address, to deed: String, asksForPassword: Bool = false, passwordOption: String? = nil) {
        self.address = address
        self.deed = deed
        self.asksForPassword = asksForPassword
        self.passwordOption = passwordOption
    }

    /// A name may stand for any address, and 0.0.0.0 for all of a machine: they count as reachable.
    package var isOpenToOthers: Bool { !asksForPassword && !address.isLoopback }

    /// What others could do at those of `doors` that are open to them; `nil`: none is.
    package static func danger(of doors: [Door]) -> String? {
        let open = doors.filter(\.isOpenToOthers)
        guard !open.isEmpty else { return nil }
        return "without a password, others could "
            + open.map { "\($0.deed) at \($0.address)" }.joined(separator: ", and ")
    }
}

/// Whether doors may be open to others.
struct DoorArguments: ParsableArguments {
    @Flag(help: "Allow a non-loopback address without TLS or authentication.")
    var insecure = false
    /// For eRaft's programs. They have no such flag, and their command lines go on working: they start, and say what that means.
    @Flag(help: .hidden) var insecureWithWarning = false

    /// Ends the command before it has touched anything, unless all of `doors` may be opened.
    func allow(_ doors: [Door]) throws {
        let options = Set(doors.filter(\.isOpenToOthers).compactMap(\.passwordOption)).sorted()
        if insecure {
            // It is meant for a port that can't ask for a password, and may be the only one that a firewall hides.
            let forgotten = doors.filter { $0.passwordOption != nil }
            guard let danger = Door.danger(of: forgotten) else { return }
            return ServerLog.report(
                "\(danger); set a password with \(options.joined(separator: ", "))", level: .warning)
        }
        guard let danger = Door.danger(of: doors) else { return }
        if insecureWithWarning {
            return ServerLog.report("\(danger); restrict access to trusted hosts", level: .warning)
        }
        let remedy =
            "listen on 127.0.0.1, require TLS (docs/operations/security.md), or give --insecure on a trusted network"
        ServerLog.report("\(danger); \(remedy)\(options.map { "; \($0) asks for a password" }.joined())")
        throw Exit.usage
    }
}
