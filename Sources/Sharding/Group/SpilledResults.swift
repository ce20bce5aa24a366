internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import Keyspace
internal import RaftLog

// A popped element must survive a lost response, whatever its size. A large result therefore gets a row of its own,
// which lasts until the client acknowledges it or its session ends.

extension SessionToken {
    func resultRow(_ sequence: UInt64) -> [UInt8] { KeyRows.key(ShardRows.result, bytes) + bigEndianBytes(sequence) }
}

extension SessionRow {
    /// Half of the row stays free, so that large results never make the session refuse writes.
    func keepsInline(_ outcome: CommandOutcome) -> Bool {
        let bytes: Int = outcome.answers.reduce(CommandOutcome.encodedHeaderBytesMax) { $0 + $1.encodedBytesMax }
        return bytes <= SessionLimits.outcomeBytesMax && encodedBytes + bytes <= SessionLimits.answerBytesMax / 2
    }
}

extension GroupMachine {
    func spilledResult(_ token: SessionToken, _ sequence: UInt64, at place: Place, _ context: ApplyContext)
        throws(EngineError) -> SessionAnswer
    {
        var reader: ByteReader = ByteReader(
            try context.get(place.family, token.resultRow(sequence)) ?? [], place: "result")
        guard let outcome = try? CommandOutcome(from: &reader) else {
            throw .corruption(place: "a session result of shard \(place.shard)")
        }
        return .transacted(outcome)
    }

    mutating func removeResults(
        of session: SessionRow?, _ token: SessionToken, _ shard: ShardID, _ family: FamilyID, at index: LogIndex,
        _ context: inout ApplyContext
    ) throws(EngineError) {
        for sequence in session?.spilled ?? [] {
            try setRow(shard, family, token.resultRow(sequence), nil, at: index, in: &context)
        }
    }
}
