public import Engines
public import RaftLog

/// A `GroupStorage` without the type of its machine. What knows that is compiled where the machine is known, so that the writer
/// looks no type up at run time (decision 0058). Of one thread at a time.
@usableFromInline
struct HostedStorage: @unchecked Sendable {
    /// Finds who waits under a token, if he is to be answered now.
    @usableFromInline typealias Addressing = (_ token: UInt64) -> (proposals: any AnyProposals, place: Int)?

    /// What became of one request.
    @usableFromInline
    struct Outcome: Sendable {
        let completion: WriteCompletion
        let abandoned: [UInt64]
        /// Gives the replies to those whom it is told of; `nil`: there are none.
        let answer: (@Sendable (Addressing) -> Void)?

        @usableFromInline
        init(_ completion: WriteCompletion, abandoned: [UInt64], answer: (@Sendable (Addressing) -> Void)?) {
            self.completion = completion
            self.abandoned = abandoned
            self.answer = answer
        }
    }

    @usableFromInline let execute: (WriteRequest, inout StorageBatch) throws(EngineError) -> Outcome

    /// Whoever is answered must wait for a reply of this machine.
    @inlinable
    init<Machine>(_ opened: GroupStorage<Machine>) {
        var storage = opened
        execute = { (request, batch) throws(EngineError) in
            let outcome = try storage.execute(request, in: &batch)
            let replies = outcome.replies
            guard !replies.isEmpty else {
                return Outcome(outcome.completion, abandoned: outcome.abandoned, answer: nil)
            }
            return Outcome(outcome.completion, abandoned: outcome.abandoned) { address in
                for (token, position, reply) in replies {
                    guard let (proposals, place) = address(token) else { continue }
                    unsafeDowncast(proposals, to: Proposals<Machine.Reply>.self).done(place, .applied(position, reply))
                }
            }
        }
    }
}
