internal import Bytes
package import Client
package import FlotillaDataModel
package import Keyspace

/// Access to Redis collections for Flotilla's own tools. It needs cluster version 3.
extension FlotillaClient {
    package func execute(_ transaction: Transaction) async throws(ClientError) -> CommandOutcome {
        try await execute(CommandBatch(transaction))
    }

    /// Returns the results of a non-empty prefix of the batch.
    func execute(_ batch: CommandBatch) async throws(ClientError) -> CommandOutcome {
        let outcome = try await send(
            batch: ByteWriter.bytes(batch.encode), key: batch.first.key, isWrite: !batch.isRead)
        return CommandOutcome(released: outcome)
    }

    /// Like `transact`, but reading a collection returns its `CommandResult.header` instead of failing.
    package func transactOnAnyType(_ transaction: KvTransaction) async throws(ClientError) -> CommandOutcome {
        do throws(ClientError) { return CommandOutcome(released: try await transact(transaction)) } catch {
            guard error.isWrongType else { throw error }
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
