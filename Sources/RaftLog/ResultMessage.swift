internal import Bytes

/// The exchange behind `ResultChecks`. Both directions are attached to a heartbeat reply, which Raft never sees.
package indirect enum ResultMessage: Sendable, Equatable {
    /// `through` is committed. Its term is 0 if the sender has compacted it.
    case request(id: UInt64, after: LogIndex, through: LogPosition)
    /// `nil` if the replica does not know the results of all these entries.
    case response(id: UInt64, digest: UInt64?)

    func encode(to writer: inout ByteWriter) {
        switch self {
        case .request(let id, let after, let through):
            writer.byte(1)
            writer.fixed64(id)
            for value in [after, through.index, through.term] { writer.varint(value) }
        case .response(let id, let digest):
            writer.byte(digest == nil ? 3 : 2)
            writer.fixed64(id)
            if let digest { writer.fixed64(digest) }
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        let (kind, id) = (try reader.byte(), try reader.fixed64())
        switch kind {
        case 1:
            self = .request(
                id: id, after: try reader.varint(),
                through: LogPosition(index: try reader.varint(), term: try reader.varint()))
        case 2, 3: self = .response(id: id, digest: kind == 2 ? try reader.fixed64() : nil)
        default: throw CodingError("Raft message (unknown result check kind)")
        }
    }
}
