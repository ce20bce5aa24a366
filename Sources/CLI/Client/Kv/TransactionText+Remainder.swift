import Client
internal import FlotillaSystem
internal import Keyspace

extension TransactionText {
    /// A prefix or range step covers one page of keys. Prints a note for each step that left some, and returns their lines.
    func reportIncompleteSteps(of outcome: KvOutcome, _ client: FlotillaClient) async -> [Int] {
        guard outcome.isCarriedOut else { return [] }
        var incomplete: [Int] = []
        for (index, (step, result)) in zip(transaction.steps, outcome.answers).enumerated() {
            let (start, end, remedy): ([UInt8], [UInt8], String)
            switch (step.action, result) {
            case (.list, .pairs(let pairs)) where !pairs.isEmpty:
                (start, end, remedy) = (pairs[pairs.count - 1].key + [0], [], "use `kv scan --prefix` to see all")
            case (.deleteAll, .number(1...)): (start, end, remedy) = ([], [], "repeat the step until it prints 0")
            case (.deleteRange(let from, let to, _), .number(1...)):
                (start, end, remedy) = (from, to, "repeat the step until it prints 0")
            default: continue
            }
            let created: Set<[UInt8]> = Set(transaction.steps[(index + 1)...].compactMap(Self.createdKey))
            let probe: KeyStep = KeyStep(
                step.key, .list(from: start, limit: min(created.count + 1, Limits.transactionKeysMax)))
            var verb: String = "may remain"
            if case .pairs(let pairs)? = try? await client.transact(KvTransaction([probe])).answers.first {
                guard
                    pairs.contains(where: {
                        !created.contains($0.key) && (end.isEmpty || $0.key.lexicographicallyPrecedes(end))
                    })
                else { continue }
                verb = "remain"
            }
            note("flotilla: line \(lines[index]): more keys \(verb); \(remedy)")
            incomplete.append(lines[index])
        }
        return incomplete
    }

    private static func createdKey(_ step: KeyStep) -> [UInt8]? {
        switch step.action {
        case .rename(let target, _), .copy(let target, _): target
        default: step.action.addsData ? step.key : nil
        }
    }
}
