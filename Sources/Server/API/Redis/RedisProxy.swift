internal import Client
internal import FlotillaRESP
internal import Keyspace
internal import Synchronization

/// Has other nodes carry out what a client asks this one for: as a client of the cluster, which finds them, waits for them and
/// has a write executed once.
final class RedisProxy: Sendable {
    /// Called once, on any thread.
    typealias Done = @Sendable (Result<KvOutcome, KvError>) -> Void

    private let cluster: FlotillaClient

    init(controllers: [String], security: ClientSecurity) {
        var options: FlotillaClient.Options = FlotillaClient.Options()
        options.security = security
        cluster = FlotillaClient(endpoints: controllers, options: options)
    }

    func close() { cluster.close() }

    func carryOut(_ transaction: KvTransaction, _ stamp: SessionStamp?, done: @escaping Done) {
        cluster.transact(transaction, stamp) { done($0.mapError(KvError.init)) }
    }

    /// - Parameter isFull: so much waits for whoever asks that no more is to be fetched.
    func carryOut(_ parts: [Conversation.Part], isFull: @escaping @Sendable () -> Bool, done: @escaping Done) {
        let scatter = Mutex(Scatter(parts))
        @Sendable func take(_ step: Scatter.Step) {
            switch step {
            case .wait: break
            case .done(let result): done(result)
            case .ask(let wave):
                if isFull(), parts[wave.lowerBound].transaction.isRead { return done(.failure(GroupFront.crowded)) }
                for part in wave {
                    carryOut(parts[part].transaction, nil) { result in
                        take(scatter.withLock { $0.heard(result, of: part) })
                    }
                }
            }
        }
        take(scatter.withLock { $0.next() })
    }

    func page(_ scan: KvScan) async throws -> (keys: [[UInt8]], more: Bool) {
        do throws(ClientError) {
            let page = try await cluster.page(scan)
            return (page.pairs.map(\.key), page.more)
        } catch {
            throw KvError(error)
        }
    }
}

extension KvError {
    fileprivate init(_ error: ClientError) {
        let code: Code =
            switch error.code {
            case .invalidArgument: .invalidArgument
            case .unavailable: .unavailable
            case .outcomeUnknown: .outcomeUnknown
            case .failedPrecondition: .failedPrecondition
            case .notFound: .notFound
            case .noSpace: .noSpace
            case .internal: .internal
            }
        self.init(code, error.message)
    }
}

extension KvError.Code {
    /// Nothing was done, and another node may do it.
    var leavesItToOthers: Bool {
        switch self {
        case .notLeader, .noLeader, .wrongGroup: true
        default: false
        }
    }
}
