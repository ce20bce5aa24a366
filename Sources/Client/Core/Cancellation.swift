package import Keyspace

extension KvRequest.Body {
    /// A batch without a transaction. It stops the pending batch of reads with the same ID, and has no response of its
    /// own. Older releases respond with an error, which also ends the wait.
    package static let cancellation: KvRequest.Body = .batch([0], nil)
}
