internal import FlotillaClientCore
internal import GRPCCore
public import Keyspace
internal import Wire

extension FlotillaClient {
    /// Watches a key or a prefix from now on. The first update has no events, and confirms that the watch has started.
    ///
    /// - Parameter initial: sends the current keys first, with no gap before the changes.
    public func watch(_ target: WatchTarget, initial: Bool = false) -> WatchStream {
        WatchStream(client: self, target: target, token: nil, initial: initial)
    }

    /// Resumes a watch of the same target after the update that had this token.
    public func watch(_ target: WatchTarget, from token: WatchToken) -> WatchStream {
        WatchStream(client: self, target: target, token: token, initial: false)
    }
}

/// The updates of a watch. Each committed change arrives once, in order within its shard.
///
/// The watch starts when it is iterated, and moves to another node by itself. It ends when its task is cancelled.
/// It throws `WatchExpiredError` if changes are no longer available, and `ClientError` if it is refused or no node has
/// served it for the client's `deadline`.
public struct WatchStream: AsyncSequence, Sendable {
    let client: FlotillaClient
    let target: WatchTarget
    var token: WatchToken?
    let initial: Bool
    /// Receives the reason for each failed attempt that another one may follow.
    package var onRetry: (@Sendable (String) -> Void)?

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        private static let retryDelay: Duration = .milliseconds(200)

        private var watch: WatchStream
        private var responses: ResponseStream?
        /// The nodes that have not been tried since the last update.
        private var untried: [String] = []
        private var address: String?

        fileprivate init(_ watch: WatchStream) { self.watch = watch }

        public mutating func next() async throws -> WatchUpdate? {
            if let message = watch.target.validationError { throw ClientError(.invalidArgument, message) }
            var deadline: Duration?
            while !Task.isCancelled {
                do {
                    try watch.client.checkCanStart()
                    if responses == nil { try await connect(isRetry: deadline != nil) }
                    guard let message = try await responses?.next() else {
                        throw RPCError(
                            code: .unavailable, message: "no node serves the watch; check that a group has joined")
                    }
                    let update = try WatchFrames.update(in: message)
                    (watch.token, untried) = (update.token, [])
                    return update
                } catch  where !Task.isCancelled {
                    responses = nil
                    let reason = try Self.retryReason(for: error)
                    watch.onRetry?(reason)
                    deadline = deadline ?? ClientClock.now + watch.client.options.deadline
                    guard let deadline, ClientClock.now < deadline else { throw ClientError(.unavailable, reason) }
                } catch { break }
            }
            responses = nil
            return nil
        }

        private mutating func connect(isRetry: Bool) async throws(ClientError) {
            if untried.isEmpty {
                if isRetry {
                    _ = await ClientClock.sleep(until: ClientClock.now + Self.retryDelay)
                    await watch.client.refreshMap()
                }
                untried = try await nodes()
            }
            address = untried.popLast()
            guard let endpoint = address.flatMap({ Address(toCall: $0) }) else { return }
            let request = WatchFrames.request(watch.target, after: watch.token, initial: watch.initial)
            responses = await ResponseStream(
                CallPath.watch, request, over: watch.client.watchConnections.connection(to: endpoint))
        }

        /// The best node is last. The leader of the target's group saves a hop, unless it has just failed.
        private func nodes() async throws(ClientError) -> [String] {
            var routes = try await watch.client.loadedRoutes()
            guard let map = routes.map else { return [] }
            let group = routes.shard(of: watch.target.bytes).flatMap { routes.group(of: $0) }
            let preferred = group.flatMap { routes.node(of: $0) }
            func rank(_ node: String) -> Int { node == address ? 0 : node == preferred ? 2 : 1 }
            return map.groups.values.flatMap { $0.addresses }.shuffled().sorted { rank($0) < rank($1) }
        }

        /// Throws if another node would fail in the same way.
        private static func retryReason(for error: any Error) throws -> String {
            guard let failure = error as? RPCError else {
                throw error as? ClientError ?? ClientError(.internal, "\(error)")
            }
            if failure.isDenial { throw ClientError(.failedPrecondition, failure.message) }
            switch failure.code {
            case .outOfRange: throw WatchExpiredError()
            case .invalidArgument: throw ClientError(.invalidArgument, failure.message)
            case .failedPrecondition where !failure.isHandshakeFailure:
                throw ClientError(.failedPrecondition, failure.message)
            case .unimplemented: throw ClientError(.failedPrecondition, KvError.watchNeedsUpgrade.message)
            case .resourceExhausted where KvError(carriedBy: failure)?.code == .noSpace:
                throw ClientError(.noSpace, failure.message)
            default: return failure.message
            }
        }
    }
}
