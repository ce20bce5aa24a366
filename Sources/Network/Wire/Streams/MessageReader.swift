package import GRPCCore
package import NIOCore

/// Takes gRPC's messages out of the bytes of a stream: a flag, 0 since nothing is compressed, a length of four bytes, and the message.
package struct MessageReader {
    static let prefixBytes = 5

    private let bytesMax: Int
    private var buffer = ByteBuffer()
    /// It shares its room with what was read before.
    private var isBorrowed = false
    /// Of the message that has begun.
    package private(set) var length: Int?

    package init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// What has come ends with a message, and that was taken.
    package var isEmpty: Bool { length == nil && buffer.readableBytes == 0 }

    package mutating func add(_ bytes: ByteBuffer) {
        if buffer.readableBytes == 0 {
            (buffer, isBorrowed) = (bytes, true)
        } else {
            buffer.writeImmutableBuffer(bytes)
        }
    }

    /// The next message, if it is whole.
    ///
    /// - Parameter admit: hears each length once, before there is room for it.
    package mutating func next(admit: (Int) throws(RPCError) -> Void) throws(RPCError) -> ByteBuffer? {
        if length == nil, let (flag, count) = buffer.readMultipleIntegers(as: (UInt8, UInt32).self) {
            guard flag == 0 else {
                throw RPCError(code: .internalError, message: "a message is compressed, and its stream has no encoding")
            }
            guard count <= bytesMax else {
                throw RPCError(
                    code: .resourceExhausted, message: "a message has \(count) bytes; the limit is \(bytesMax)")
            }
            try admit(Int(count))
            (length, isBorrowed) = (Int(count), true)
        }
        guard let message = length.flatMap({ buffer.readSlice(length: $0) }) else { return nil }
        (length, isBorrowed) = (nil, true)
        return message
    }

    /// Nothing more is taken for now. What is left gets room of its own: a byte of the next message would keep that of a long one.
    package mutating func settle() {
        guard isBorrowed else { return }
        isBorrowed = false
        // Many messages that wait aren't copied for each one that is taken.
        if length == nil, buffer.readableBytes > buffer.storageCapacity / 4 { return }
        let left = buffer
        buffer = ByteBuffer()
        guard left.readableBytes > 0 else { return }
        buffer.reserveCapacity(max(left.readableBytes, length ?? 0))
        buffer.writeImmutableBuffer(left)
    }
}
