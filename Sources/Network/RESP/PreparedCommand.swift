package import FlotillaDataModel
package import Keyspace

/// A key command that the server issues for a client, as a step of another command.
package struct PreparedCommand: Sendable {
    package let transaction: Transaction
    let reading: Command.Reading

    init(_ words: [[UInt8]], in database: RedisDatabase) throws(CommandError) {
        guard var command = Command.all[Arguments.word(words[0]).lowercased()] else { throw .syntax }
        if !command.subcommands.isEmpty { command = command.subcommands[Arguments.word(words[1])] ?? command }
        guard command.takes(words.count), case .take(let steps, _, let reading) = try command.parse(words, in: database)
        else { throw .syntax }
        (transaction, self.reading) = (Transaction(steps), reading)
    }

    package init?(_ name: String, storedKey key: [UInt8]) { try? self.init([Array(name.utf8), key], in: .keyspace) }

    package func reply(_ results: ArraySlice<KeyAnswer>, time: UInt64) -> RESPValue { reading(results, time) }
}
