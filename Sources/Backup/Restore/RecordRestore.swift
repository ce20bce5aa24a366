internal import FlotillaDataModel
internal import FlotillaInspect
internal import Keyspace

/// Restores a string, or a collection of one page, with transactions that fit into a command batch where possible.
struct RecordRestore: Sendable {
    private enum Step {
        case lookUp
        /// Writes the key if it is absent.
        case create
        case replace
    }

    /// The record's number in the `PutWindow`.
    let number: Int
    private let key: [UInt8]
    private let record: ArchiveKeys.Record
    private let existing: ExistingKeys
    /// By this machine's clock. The record is sent anyway, because the shard's clock decides.
    private let hasExpired: Bool
    private var step: Step

    init(_ record: ArchiveKeys.Record, number: Int, hasExpired: Bool, _ request: IntoRequest) {
        (self.record, self.number, self.hasExpired) = (record, number, hasExpired)
        (key, existing) = (request.restoredKey(record.position.key), request.existing)
        // Replacing a key by one with an expiry cannot be batched, so it is tried only if the key exists.
        let createsFirst = existing == .keep || record.end != nil && !hasExpired
        step = request.isDryRun ? .lookUp : createsFirst ? .create : .replace
    }

    var transaction: Transaction {
        let expiry = record.end.map(KeyLifetime.until) ?? .endless
        let load = record.page.map { page -> [any KeyCommand] in
            [CollectionPage.command(adding: page.items, to: key, as: page.type), KeyStep(key, .limit(expiry))]
        }
        switch step {
        case .lookUp: return Transaction([GetString(key)])
        case .create:
            guard let load else { return Transaction([KeyStep(key, .set(value: record.value, if: .absent, expiry))]) }
            return Transaction([KeyStep(key, .check(.absent, orSkip: load.count))] + load)
        case .replace:
            let commands =
                load.map { [KeyStep(key, .delete())] + $0 } ?? [KeyStep(key, .set(value: record.value, expiry))]
            guard record.end != nil else { return Transaction(commands) }
            // If the expiry has passed, the last step fails, and the key keeps its current value.
            return Transaction(commands + [KeyStep(key, .limit(.kept))], isAllOrNothing: true)
        }
    }

    /// Takes the outcome of `transaction`. Returns false if an existing key was kept, and `nil` if there is another step.
    mutating func finish(with outcome: CommandOutcome) -> Bool? {
        switch step {
        case .lookUp: return outcome.answers.first?.header == nil || hasExpired
        case .create where outcome.answers.first == .done(true), .replace: return true
        case .create where existing == .keep: return hasExpired
        case .create:
            step = .replace
            return nil
        }
    }
}
