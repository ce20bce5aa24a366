public import Bytes
public import Keyspace

/// Raft messages for one receiving process, coded by hand as `Flotilla_V1_RaftFrame`: a sender and any number of envelopes. Messages
/// are written where they are to lie, and shown where they lie.
public enum RaftFrame {
    public struct Sender: Sendable, Equatable {
        public var clusterID: [UInt8]
        /// Where it can be reached.
        public var address: String

        public init(clusterID: [UInt8] = [], address: String = "") {
            self.clusterID = clusterID
            self.address = address
        }

        public func append(to frame: inout ByteWriter) {
            frame.field(1, clusterID)
            frame.field(3, address)
        }
    }

    /// Around a message of one group, in the coding of docs/reference/formats.md ("Raft message"), or around a piece of a long one.
    public struct Envelope: Sendable, Equatable {
        public var gid: GroupID
        public var isPiece: Bool
        public var isLastPiece: Bool
        /// The message's `committed`, or 0.
        package var committedIndex: UInt64 = 0
        package var committedTerm: UInt64 = 0

        public init(gid: GroupID, isPiece: Bool = false, isLastPiece: Bool = false) {
            self.gid = gid
            self.isPiece = isPiece
            self.isLastPiece = isLastPiece
        }

        /// - Parameter expected: about how many bytes `message` writes.
        public func append(to frame: inout ByteWriter, expecting expected: Int, _ message: ByteWriter.Appending) {
            frame.field(2, expecting: expected + 8) {
                $0.field(1, gid.rawValue)
                $0.field(2, expecting: expected, message)
                $0.field(3, isPiece)
                $0.field(4, isLastPiece)
                $0.field(5, committedIndex)
                $0.field(6, committedTerm)
            }
        }
    }

    /// - Parameters:
    ///   - sender: becomes this frame's. That of the frame before is nearly always the same, and then nothing is made.
    ///   - take: is shown each message for as long as its call lasts.
    public static func read(
        _ bytes: UnsafeRawBufferPointer, sender: inout Sender,
        _ take: (Envelope, _ message: UnsafeRawBufferPointer) throws(CodingError) -> Void
    ) throws(CodingError) {
        var (cluster, address) = (nothing, nothing)
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch (field.number, field.type) {
            case (1, .bytes): cluster = try reader.blob()
            case (2, .bytes):
                let (envelope, message) = try open(try reader.blob())
                try take(envelope, message)
            case (3, .bytes): address = try reader.blob()
            default: try reader.skip(field)
            }
        }
        // Both are kept, and nobody counts them.
        guard cluster.count <= Limits.clusterIDBytesMax, address.count <= Limits.addressBytesMax else {
            throw CodingError("frame (its sender's cluster or address is too long)")
        }
        if !sender.clusterID.elementsEqual(cluster) { sender.clusterID = Array(cluster) }
        guard !sender.address.utf8.elementsEqual(address) else { return }
        guard let text = String(validating: address, as: UTF8.self) else { throw CodingError("message") }
        sender.address = text
    }

    private static var nothing: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: nil, count: 0) }

    private static func open(
        _ bytes: UnsafeRawBufferPointer
    ) throws(CodingError) -> (Envelope, message: UnsafeRawBufferPointer) {
        var (envelope, message) = (Envelope(gid: .none), nothing)
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch (field.number, field.type) {
            case (1, .varint): envelope.gid = GroupID(try reader.varint())
            case (2, .bytes): message = try reader.blob()
            case (3, .varint): envelope.isPiece = try reader.varint() != 0
            case (4, .varint): envelope.isLastPiece = try reader.varint() != 0
            case (5, .varint): envelope.committedIndex = try reader.varint()
            case (6, .varint): envelope.committedTerm = try reader.varint()
            default: try reader.skip(field)
            }
        }
        return (envelope, message)
    }
}
