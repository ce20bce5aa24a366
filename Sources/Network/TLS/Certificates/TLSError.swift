/// A certificate, key or handshake problem. Retrying does not help until the configuration changes.
package struct TLSError: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
