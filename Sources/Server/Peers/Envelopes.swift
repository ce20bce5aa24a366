package import Bytes
internal import DequeModule
package import Keyspace
package import RaftLog
package import Wire

/// Puts Raft messages into frames of about 256 KiB. A longer message goes in pieces, one in a frame; appends wait
/// their turn behind it, since one that came first would be refused, and everything else passes. Pure.
package struct EnvelopePacker {
    package static let frameBytesMax = 256 << 10

    private enum Content {
        case whole(Message, bytes: Int)
        case piece(ArraySlice<UInt8>, isLast: Bool)

        var bytes: Int {
            switch self {
            case .whole(_, let bytes): bytes
            case .piece(let piece, _): piece.count
            }
        }
    }

    private let gid: GroupID
    /// What may pass.
    private var urgent: [Content] = []
    private var ordered: Deque<Content> = []

    package init(gid: GroupID) { self.gid = gid }

    package var isEmpty: Bool { urgent.isEmpty && ordered.isEmpty }

    package mutating func add(_ message: Message) {
        let bytes = message.approximateBytes
        guard bytes > Self.frameBytesMax else {
            let whole = Content.whole(message, bytes: bytes)
            return if case .append = message.body { ordered.append(whole) } else { urgent.append(whole) }
        }
        let encoded = message.encoded
        for start in stride(from: 0, to: encoded.count, by: Self.frameBytesMax) {
            let end = min(start + Self.frameBytesMax, encoded.count)
            ordered.append(.piece(encoded[start..<end], isLast: end == encoded.count))
        }
    }

    /// Appends the envelopes of the next frame. False: there are none.
    package mutating func fill(_ frame: inout ByteWriter) -> Bool {
        guard !isEmpty else { return false }
        for content in urgent { append(content, to: &frame) }
        urgent.recycle()
        var bytes = 0
        while let next = ordered.first, bytes == 0 || bytes + next.bytes <= Self.frameBytesMax {
            bytes += next.bytes
            append(ordered.removeFirst(), to: &frame)
        }
        return true
    }

    private func append(_ content: Content, to frame: inout ByteWriter) {
        switch content {
        case .whole(let message, let bytes):
            var envelope = RaftFrame.Envelope(gid: gid)
            if let committed = message.committed {
                (envelope.committedIndex, envelope.committedTerm) = (committed.index, committed.term)
            }
            envelope.append(to: &frame, expecting: bytes) { message.encode(to: &$0) }
        case .piece(let piece, let isLast):
            RaftFrame.Envelope(gid: gid, isPiece: true, isLastPiece: isLast)
                .append(to: &frame, expecting: piece.count) { $0.bytes += piece }
        }
    }
}

/// The other end of `EnvelopePacker`, for one stream. Pure.
package struct EnvelopeUnpacker {
    /// An entry with the largest request, and room for those that came in the same message.
    package static let messageBytesMax = Limits.requestBytesMax + (1 << 20)

    /// Of the last frame.
    package private(set) var sender = RaftFrame.Sender()
    private var pieces: [UInt8] = []
    /// Room for the message that is being read.
    private var whole: [UInt8] = []

    package init() {}

    /// A message has begun whose last piece has not come.
    package var isUnfinished: Bool { !pieces.isEmpty }

    /// Appends the messages of a group that a frame completes.
    package mutating func unpack(
        _ frame: UnsafeRawBufferPointer, gid: GroupID, to messages: inout [Message]
    ) throws(CodingError) {
        var sender = sender
        try RaftFrame.read(frame, sender: &sender) { (envelope, bytes) throws(CodingError) in
            if envelope.gid == gid, let message = try open(envelope, bytes) { messages.append(message) }
        }
        self.sender = sender
    }

    private mutating func open(
        _ envelope: RaftFrame.Envelope, _ bytes: UnsafeRawBufferPointer
    ) throws(CodingError) -> Message? {
        guard envelope.isPiece else {
            whole += bytes
            // No more than a stream's own share of the budget covers.
            defer { whole.recycle(bytesMax: 8 << 10) }
            var message = try Message(encoded: whole)
            if envelope.committedIndex > 0 {
                message.committed = LogPosition(index: envelope.committedIndex, term: envelope.committedTerm)
            }
            return message
        }
        pieces += bytes
        guard pieces.count <= Self.messageBytesMax else { throw CodingError("Raft message (too long)") }
        return envelope.isLastPiece ? try Message(encoded: exchange(&pieces, with: [])) : nil
    }
}
