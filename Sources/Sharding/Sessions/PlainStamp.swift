internal import Bytes
package import Keyspace

/// A `SessionStamp` that owns no memory.
package struct PlainStamp: Equatable {
    /// `nil`: what stands in its place has another length.
    let token: SessionToken?
    let end: UInt64
    let sequence: UInt64
    let lowestUnanswered: UInt64
    let origin: UInt32
    /// A result that does not fit into the session's row gets a row of its own.
    var keepsLargeResults: Bool = false
}

extension PlainStamp {
    package init(_ stamp: SessionStamp) {
        self.init(
            token: SessionToken(stamp.token), end: stamp.end, sequence: stamp.sequence,
            lowestUnanswered: stamp.lowestUnanswered, origin: stamp.origin)
    }
}

/// The bytes of a session's token.
struct SessionToken: Hashable {
    private let first: UInt64
    private let second: UInt64

    /// `nil`: they are too few or too many.
    init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count == SessionStamp.tokenBytes else { return nil }
        first = bytes.loadUnaligned(as: UInt64.self)
        second = bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self)
    }

    init?(_ bytes: [UInt8]) {
        guard let token = bytes.withUnsafeBytes({ SessionToken($0) }) else { return nil }
        self = token
    }

    var bytes: [UInt8] { withUnsafeBytes(of: (first, second)) { Array($0) } }

    func append(to writer: inout ByteWriter) {
        withUnsafeBytes(of: (first, second)) { writer.bytes.append(contentsOf: $0) }
    }
}
