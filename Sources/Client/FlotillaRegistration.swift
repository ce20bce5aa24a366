internal import FlotillaClientCore
internal import Keyspace

extension FlotillaClient {
    /// Writes a key with a TTL, and keeps it until the registration is removed or deinitialized.
    ///
    /// The TTL is renewed four times per `ttl`. If the key has expired during an outage, or was deleted or changed, the
    /// next renewal writes it again.
    ///
    /// - Parameter ttl: how long the key outlives this process, from 1 s to 24 h.
    public func register(_ key: some ByteConvertible, _ value: some ByteConvertible, ttl: Duration = .seconds(15))
        async throws(ClientError) -> FlotillaRegistration
    {
        guard Self.lockTTLs.contains(ttl) else {
            throw ClientError(.invalidArgument, "a registration's TTL is from 1 s to 24 h")
        }
        let (key, value, sentAt) = (key.flotillaBytes, value.flotillaBytes, ClientClock.now)
        try await put(key, value, for: ttl)
        return FlotillaRegistration(key, value, ttl: ttl, sentAt: sentAt, self)
    }
}

/// A key that is kept alive. Without `remove`, it expires after the registration is deinitialized.
public final class FlotillaRegistration: Sendable {
    private let client: FlotillaClient
    private let removal: KvTransaction
    private let renewals: Task<Void, Never>

    fileprivate init(_ key: [UInt8], _ value: [UInt8], ttl: Duration, sentAt: Duration, _ client: FlotillaClient) {
        self.client = client
        removal = KvTransaction([KeyStep(key, .delete(if: .equal(value)))])
        renewals = Task {
            var next = sentAt + ttl / 4
            while await ClientClock.sleep(until: next), !client.hasShutDown {
                next = ClientClock.now + ttl / 4
                do throws(ClientError) {
                    let outcome = try await client.transact(.renewal(of: key, value: value, ttl: ttl))
                    if !outcome.isCarriedOut { try await client.put(key, value, for: ttl) }
                } catch {
                    next = min(next, ClientClock.now + .seconds(1))
                }
            }
        }
    }

    deinit { renewals.cancel() }

    /// Stops the renewals, and deletes the key if it still has its value. If that fails, the key expires.
    /// It also works in a cancelled task.
    public func remove() async {
        renewals.cancel()
        await Task { [renewals, client, removal] in
            await renewals.value
            _ = try? await client.transact(removal)
        }.value
    }
}
