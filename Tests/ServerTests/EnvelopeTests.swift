import Bytes
import FlotillaServer
import Keyspace
import RaftLog
import Testing
import Wire

@Suite struct EnvelopeTests {
    private func append(_ bytes: Int, at index: LogIndex) -> Message {
        let payload = [UInt8](repeating: UInt8(truncatingIfNeeded: index), count: bytes)
        let entry = Entry(index: index, term: 1, kind: .command, stamp: 0, payload: payload)
        return Message(
            from: ReplicaID(0), to: ReplicaID(1), term: 1,
            body: .append(previous: LogPosition(index: index - 1, term: 1), entries: [entry], commit: 0))
    }

    private var heartbeat: Message {
        Message(from: ReplicaID(0), to: ReplicaID(1), term: 1, body: .heartbeat(commit: 3, round: 9))
    }

    private func carry(_ packer: inout EnvelopePacker, _ unpacker: inout EnvelopeUnpacker) throws -> [Message] {
        var arrived: [Message] = []
        while let frame = packer.nextFrame() { arrived += try unpacker.unpack(frame, gid: 100) }
        return arrived
    }

    @Test func everyMessageArrivesWholeAndAppendsInOrder() throws {
        var packer = EnvelopePacker(gid: 100)
        var unpacker = EnvelopeUnpacker()
        let sent = [append(10, at: 2), append(8 << 20, at: 3), append(10, at: 4), append(300 << 10, at: 5)]
        for message in sent { packer.add(message) }
        #expect(try carry(&packer, &unpacker) == sent)
        #expect(packer.isEmpty)
    }

    @Test func aVoteCarriesItsCommittedEntryOutsideTheMessage() throws {
        var (packer, unpacker) = (EnvelopePacker(gid: 100), EnvelopeUnpacker())
        var vote = Message(from: ReplicaID(0), to: ReplicaID(1), term: 3, body: .vote(granted: false, isPreVote: true))
        let released = vote.encoded
        vote.committed = LogPosition(index: 9, term: 2)
        for message in [vote, heartbeat] { packer.add(message) }
        #expect(try carry(&packer, &unpacker) == [vote, heartbeat])
        #expect(vote.encoded == released)
    }

    @Test func aHeartbeatPassesALongMessage() throws {
        var packer = EnvelopePacker(gid: 100)
        var unpacker = EnvelopeUnpacker()
        packer.add(append(8 << 20, at: 2))
        let first = packer.nextFrame() ?? []
        #expect(!first.isEmpty)
        #expect(try unpacker.unpack(first, gid: 100).isEmpty)
        packer.add(heartbeat)
        let second = packer.nextFrame() ?? []
        #expect(try unpacker.unpack(second, gid: 100) == [heartbeat])
        #expect(try carry(&packer, &unpacker) == [append(8 << 20, at: 2)])
    }

    @Test func noFrameIsLongerThanItsBound() {
        var packer = EnvelopePacker(gid: 100)
        for index in 2..<200 { packer.add(append(5_000, at: LogIndex(index))) }
        packer.add(append(1 << 20, at: 200))
        while let frame = packer.nextFrame() {
            #expect(frame.count <= EnvelopePacker.frameBytesMax + 32)
        }
    }

    @Test func anotherGroupsMessagesAreLeftAlone() throws {
        var packer = EnvelopePacker(gid: 101)
        var unpacker = EnvelopeUnpacker()
        packer.add(heartbeat)
        #expect(try carry(&packer, &unpacker).isEmpty)
    }

    @Test func anEntryOfALaterProgramIsNotTaken() throws {
        var encoded = append(0, at: 2).encoded
        // Behind it are the stamp and the payload's length.
        let kind = encoded.count - 3
        encoded[kind] = Entry.Kind.membership.rawValue
        _ = try Message(encoded: encoded)
        encoded[kind] += 1
        #expect(throws: CodingError("entry kind")) { try Message(encoded: encoded) }
    }

    @Test func garbageIsRefusedNotTrusted() {
        var unpacker = EnvelopeUnpacker()
        var frame = ByteWriter()
        RaftFrame.Envelope(gid: 100).append(to: &frame, expecting: 3) { $0.bytes += [1, 2, 3] }
        #expect(throws: CodingError.self) { try unpacker.unpack(frame.bytes, gid: 100) }
    }
}

extension EnvelopePacker {
    fileprivate mutating func nextFrame() -> [UInt8]? {
        var frame = ByteWriter()
        return fill(&frame) ? frame.bytes : nil
    }
}

extension EnvelopeUnpacker {
    fileprivate mutating func unpack(_ frame: [UInt8], gid: GroupID) throws -> [Message] {
        var messages: [Message] = []
        try frame.withUnsafeBytes { try unpack($0, gid: gid, to: &messages) }
        return messages
    }
}
