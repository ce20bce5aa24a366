/// An attempt that failed for a security reason. Repeating it at the same node does not help.
@usableFromInline
package enum Rejection: Sendable, Equatable {
    /// The TLS handshake failed, so nothing was sent. Other nodes may be configured correctly.
    case handshake(String)
    /// The node refused the credentials or the operation, as every node would.
    case denied(String, mayHaveRun: Bool)

    package var message: String {
        switch self {
        case .handshake(let message), .denied(let message, _): message
        }
    }
}

/// Decides when failed handshakes end a call. One misconfigured follower must not end it.
package struct HandshakeFailures: Sendable {
    private var failures: [(address: String, message: String)] = []
    private var hasResponse: Bool = false
    private var leader: String = ""

    package init() {}

    package mutating func failed(at address: String, _ message: String) {
        if !failures.contains(where: { $0.address == address }) { failures.append((address, message)) }
    }

    /// - Parameter leader: the leader that the response names; empty if none.
    package mutating func responded(leader: String) { (hasResponse, self.leader) = (true, leader) }

    /// The error that ends the call after a round over all nodes: none responded, or the leader's handshake failed.
    package mutating func endRound() -> String? {
        defer { self = HandshakeFailures() }
        return failures.first { !hasResponse || $0.address == leader }?.message
    }
}
