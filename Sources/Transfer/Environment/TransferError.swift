package import Keyspace

/// A step of a migration or a transfer has failed, and may be retried.
package struct TransferError: Error, CustomStringConvertible {
    package let description: String
    /// This node's disk is the cause, so another sender would not help.
    let lacksSpace: Bool
    /// A sender has too many open exports.
    let isBusy: Bool

    package init(_ description: String, lacksSpace: Bool = false, isBusy: Bool = false) {
        (self.description, self.lacksSpace, self.isBusy) = (description, lacksSpace, isBusy)
    }
}

/// A transport's error for a request to another node.
package protocol PeerError: Error {
    /// `nil` unless a node has responded.
    var refusal: KvError? { get }
    var reason: String { get }
}

package func refusal(in error: any Error) -> KvError? { error as? KvError ?? (error as? any PeerError)?.refusal }

/// One sentence for logs and responses.
package func reason(of error: any Error) -> String {
    refusal(in: error)?.message ?? (error as? any PeerError)?.reason ?? "\(error)"
}
