internal import Bytes

/// The exchange behind a follower read. A request is attached to a heartbeat reply, and a response to a heartbeat.
package indirect enum ReadIndexMessage: Sendable, Equatable {
    case request(id: UInt64)
    /// `index` was the commit index after the request arrived. Its entry has the message's term.
    case response(id: UInt64, index: LogIndex, time: GroupTime?)

    func encode(to writer: inout ByteWriter) {
        switch self {
        case .request(let id):
            writer.byte(1)
            writer.fixed64(id)
        case .response(let id, let index, let time):
            writer.byte(2)
            writer.fixed64(id)
            writer.varint(index)
            for value in [time?.stamp, time?.earliest, time?.latest] { writer.varint(value ?? 0) }
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        switch try reader.byte() {
        case 1: self = .request(id: try reader.fixed64())
        case 2:
            let (id, index): (UInt64, LogIndex) = (try reader.fixed64(), try reader.varint())
            let (stamp, earliest): (Milliseconds, Milliseconds) = (try reader.varint(), try reader.varint())
            let latest: Milliseconds = try reader.varint()
            let time: GroupTime = GroupTime(
                stamp: stamp, earliest: earliest, latest: latest == 0 ? nil : latest, process: 0, monotonic: 0)
            self = .response(id: id, index: index, time: stamp == 0 ? nil : time)
        default: throw CodingError("Raft message (unknown ReadIndex kind)")
        }
    }
}
