internal import FlotillaDataModel
internal import FlotillaRESP

/// A result whose conversion to a reply would delay the event loop, which also sends the heartbeats.
struct LargeReply: Sendable {
    /// About 10,000 elements at most.
    static let bytesMin: Int = 32 << 10

    let number: Int
    let reading: Conversation.Reading
    let results: ArraySlice<CommandResult>
    let time: UInt64
    let version: Int

    /// The bytes of results that may have many elements. A string costs only a copy.
    static func bytes(of result: Result<CommandOutcome, some Error>) -> Int {
        guard case .success(let outcome) = result else { return 0 }
        var count = 0
        for case .encodedReply(let bytes) in outcome.answers { count += bytes.count }
        return count
    }

    func encode() -> Mailbox.Item {
        var reply = reading(results, time: time)
        if !reading.questions.isEmpty, case .array(let replies) = reply {
            // The node still has to fill in the server commands of a MULTI.
            reply = .array(replies.map { $0.preencoded(version: version) })
        } else {
            reply = reply.preencoded(version: version)
        }
        return .encoded(number: number, reply, Publication.attached(to: results))
    }
}
