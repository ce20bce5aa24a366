internal import Bytes
internal import FlotillaClientCore
package import FlotillaDataModel
package import Keyspace

/// Access to Redis collections for Flotilla's own tools. It needs cluster version 3.
extension FlotillaClient {
    package func execute(_ transaction: Transaction) async throws(ClientError) -> CommandOutcome {
        try await execute(CommandBatch(transaction))
    }

    /// Returns the results of a non-empty prefix of the batch.
    func execute(_ batch: CommandBatch) async throws(ClientError) -> CommandOutcome {
        let encoded = ByteWriter.bytes(batch.encode)
        let call = KvCall(.key(batch.first.key), isWrite: !batch.isRead, end: ClientClock.now + options.deadline)
        guard case .transacted(let outcome) = try await carryOut(call, { .batch(encoded, $0) }).result else {
            throw Self.confused
        }
        return CommandOutcome(released: outcome)
    }

    /// Like `transact`, but reading a collection returns its `CommandResult.header` instead of failing.
    package func transactOnAnyType(_ transaction: KvTransaction) async throws(ClientError) -> CommandOutcome {
        do throws(ClientError) { return CommandOutcome(released: try await transact(transaction)) } catch {
            guard error.code == .invalidArgument, error.message.hasPrefix("WRONGTYPE") else { throw error }
            return try await execute(Transaction(transaction))
        }
    }

    /// Returns `nil` if the key is absent or holds a string.
    package func collectionPage(of key: [UInt8], from cursor: [UInt8] = [], limit: Int = CollectionPage.transferItems)
        async throws(ClientError) -> CollectionPage?
    {
        try await execute(Transaction([CollectionPage.command(reading: key, from: cursor, limit: limit)])).answers.first
            .flatMap { CollectionPage($0) }
    }
}
