internal import FlotillaAuth
internal import FlotillaDataModel
internal import Keyspace

/// One non-blocking execution of a blocking command, on the client's node.
struct BlockingAttempt: Sendable {
    let pipeline: RequestPipeline
    let transaction: Transaction
    let caller: Caller
    let forwards: Bool
    let done: @Sendable (Result<CommandOutcome, KvError>) -> Void

    /// Sends consecutive attempts of one user as one `CommandBatch`.
    static func execute(_ attempts: ArraySlice<BlockingAttempt>) {
        var rest = attempts
        while let first = rest.first {
            var bytes = first.transaction.payloadBytes
            let joined = rest.prefix(CommandBatch.countMax).dropFirst().prefix { next in
                bytes += next.transaction.payloadBytes
                return bytes <= CommandBatch.payloadBytesMax && next.caller.principal == first.caller.principal
            }
            let members = rest.prefix(joined.count + 1)
            rest = rest.dropFirst(members.count)
            // One client's departure must not cancel the attempts of the others.
            let caller = joined.isEmpty ? first.caller : Caller(first.caller.principal, origin: first.caller.origin)
            let batch = CommandBatch(first.transaction, rest: joined.map { $0.transaction })
            first.pipeline.execute(batch, for: caller, forwards: first.forwards) { complete(members, $0) }
        }
    }

    private static func complete(_ members: ArraySlice<BlockingAttempt>, _ result: Result<CommandOutcome, KvError>) {
        switch result {
        case .success(let outcome) where !outcome.answers.isEmpty:
            for (member, answer) in zip(members, outcome.answers) {
                member.done(.success(CommandOutcome([answer], time: outcome.time)))
            }
            execute(members.dropFirst(outcome.answers.count))
        case .failure(let error) where error.code == .outcomeUnknown || error.code.isTransient:
            for member in members { member.done(result) }
        default:
            // Only the first was refused. Refusals may be immediate, so a new batch could recurse deeply.
            members.first?.done(result)
            for member in members.dropFirst() { execute([member]) }
        }
    }
}
