internal import Bytes
package import Client
package import FlotillaBackup
package import FlotillaDataModel
package import Keyspace
internal import RaftLog

/// A cluster that keys are put into, through its controllers' map.
package struct LiveCluster: KeyDestination {
    private let client: FlotillaClient
    private let controller: ControllerClient

    /// How long one attempt of an operation lasts; whoever puts repeats it.
    private static let deadline: Duration = .seconds(10)
    /// Soon enough to hear of a mistyped address.
    private static let controllerDeadline: Duration = .seconds(3)
    /// Longer than a client that waits for each answer has: with megabytes on their way a disk may take its time, and
    /// sending them again would only add to it.
    private static let attemptPatience: Duration = .seconds(5)

    private static let sessionLifetime: Duration = .seconds(60)

    package init(endpoints: [String], security: ClientSecurity) {
        var options = FlotillaClient.Options()
        options.deadline = Self.deadline
        options.security = security
        options.attemptPatience = Self.attemptPatience
        // A run that ends, however it ends, leaves nothing for long.
        options.sessionLifetime = Self.sessionLifetime
        client = FlotillaClient(endpoints: endpoints, options: options)
        controller = ControllerClient(endpoints: endpoints, deadline: Self.controllerDeadline, security: security)
    }

    package func shardMap() async throws(DestinationError) -> ShardMap {
        do throws(ClientError) { return try await controller.query().map } catch {
            throw DestinationError(error)
        }
    }

    package func firstKey(withPrefix prefix: [UInt8]) async throws(DestinationError) -> [UInt8]? {
        do throws(ClientError) {
            let end = successor(ofPrefix: prefix) ?? []
            return try await client.scan(start: prefix, end: end, limit: 1, keysOnly: true).first?.key
        } catch { throw DestinationError(error) }
    }

    package func execute(each transactions: [Transaction]) async -> (
        outcomes: [CommandOutcome?], error: DestinationError?
    ) {
        let (outcomes, error) = await client.execute(each: transactions)
        return (outcomes, error.map(DestinationError.init))
    }
}

extension DestinationError {
    fileprivate init(_ error: ClientError) {
        switch error.code {
        case .unavailable, .outcomeUnknown: self.init(.unavailable, error.message)
        case .noSpace: self.init(.noSpace, error.message)
        case .invalidArgument, .failedPrecondition, .notFound, .internal: self.init(.refused, error.message)
        }
    }
}
