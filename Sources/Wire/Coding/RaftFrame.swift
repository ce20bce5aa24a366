public import Bytes
public import Keyspace

/// Raft messages for one receiving process, coded by hand as `Flotilla_V1_RaftFrame`.
public struct RaftFrame: Sendable, Equatable {
    /// A message of one group, or a piece of a long one.
    public struct Envelope: Sendable, Equatable {
        public var gid: GroupID
        /// In the coding of docs/formats.md ("Raft message").
        public var message: [UInt8]
        public var isPiece: Bool
        public var isLastPiece: Bool

        public init(gid: GroupID, message: [UInt8], isPiece: Bool = false, isLastPiece: Bool = false) {
            self.gid = gid
            self.message = message
            self.isPiece = isPiece
            self.isLastPiece = isLastPiece
        }
    }

    public var clusterID: [UInt8]
    public var envelopes: [Envelope]
    /// Where the sender can be reached.
    public var fromAddress: String

    public init(clusterID: [UInt8], envelopes: [Envelope], fromAddress: String) {
        self.clusterID = clusterID
        self.envelopes = envelopes
        self.fromAddress = fromAddress
    }

    public func append(to frame: inout ByteWriter) {
        frame.field(1, clusterID)
        for envelope in envelopes {
            frame.field(2, expecting: envelope.message.count + 8) {
                $0.field(1, envelope.gid.rawValue)
                $0.field(2, envelope.message)
                $0.field(3, envelope.isPiece)
                $0.field(4, envelope.isLastPiece)
            }
        }
        frame.field(3, fromAddress)
    }

    public init(_ bytes: UnsafeRawBufferPointer) throws(CodingError) {
        self.init(clusterID: [], envelopes: [], fromAddress: "")
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch (field.number, field.type) {
            case (1, .bytes): clusterID = Array(try reader.blob())
            case (2, .bytes): envelopes.append(try Envelope(try reader.blob()))
            case (3, .bytes):
                // `String(validating:as:)` looks types up at run time. What isn't UTF-8 is replaced here.
                let text = try reader.blob()
                fromAddress = String(decoding: text, as: UTF8.self)
                guard fromAddress.utf8.elementsEqual(text) else { throw CodingError("message") }
            default: try reader.skip(field)
            }
        }
    }
}

extension RaftFrame.Envelope {
    fileprivate init(_ bytes: UnsafeRawBufferPointer) throws(CodingError) {
        self.init(gid: .none, message: [])
        var reader = ProtobufReader(bytes)
        while let field = try reader.next() {
            switch (field.number, field.type) {
            case (1, .varint): gid = GroupID(try reader.varint())
            case (2, .bytes): message = Array(try reader.blob())
            case (3, .varint): isPiece = try reader.varint() != 0
            case (4, .varint): isLastPiece = try reader.varint() != 0
            default: try reader.skip(field)
            }
        }
    }
}
