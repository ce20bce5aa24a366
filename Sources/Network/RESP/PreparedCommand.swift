package import FlotillaDataModel
package import Keyspace

/// A key command that the server issues for a client, as a step of another command.
package struct PreparedCommand: Sendable {
    package let transaction: Transaction
    let reading: Command.Reading

    package init?(_ name: String, storedKey key: [UInt8]) {
        guard
            case .take(let steps, _, let reading)? = try? Command.all[name.lowercased()]?.parse(
                [Array(name.utf8), key], in: .keyspace)
        else { return nil }
        (transaction, self.reading) = (Transaction(steps), reading)
    }

    package func reply(_ results: ArraySlice<KeyAnswer>, time: UInt64) -> RESPValue { reading(results, time) }
}
