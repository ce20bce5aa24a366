internal import FlotillaClientCore
internal import Keyspace

extension FlotillaClient {
    private static let updateBackoffMax: Duration = .milliseconds(200)

    /// Replaces a key's value by the result of `transform`, and starts over if another client has written in between.
    ///
    /// `nil` stands for an absent key, in both directions. The key keeps its TTL. `transform` may run several times.
    /// If the key keeps changing until the client's deadline, it throws `unavailable`, and nothing was written.
    ///
    /// - Returns: the stored value.
    @discardableResult
    public func update(_ key: some ByteConvertible, _ transform: ([UInt8]?) async throws -> [UInt8]?) async throws
        -> [UInt8]?
    {
        let (key, deadline) = (key.flotillaBytes, ClientClock.now + options.deadline)
        var backoff = Duration.milliseconds(2)
        repeat {
            let old = try await record(key)
            let condition = old.map { KeyCondition.version($0.version) } ?? .absent
            let new = try await transform(old?.value)
            guard old != nil || new != nil else { return nil }
            let action = new.map { KeyAction.set(value: $0, if: condition, .kept) } ?? .delete(if: condition)
            switch try await take(action, on: key) {
            case .done(true): return new
            case .done(false): backoff = min(backoff * 2, Self.updateBackoffMax)
            case .refused(.tooLong):
                throw ClientError(.invalidArgument, KeyspaceError.valueTooLarge(bytes: new?.count ?? 0).description)
            default: throw Self.confused
            }
        } while await ClientClock.sleep(until: ClientClock.now + backoff * .random(in: 0.0...1.0))
            && ClientClock.now < deadline
        try checkCanStart()
        throw ClientError(.unavailable, "other clients kept changing the key, so it was not updated; retry later")
    }
}
