/// The identity that a connection's transport has verified.
package enum ConnectionIdentity: Sendable, Hashable {
    /// The connection does not use TLS.
    case plaintext
    /// TLS without a client certificate.
    case anonymous
    /// A client certificate with this common name.
    case client(String)
    /// A node certificate.
    case node
}
