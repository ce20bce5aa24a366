internal import FlotillaPipeline
internal import FlotillaRESP
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import Wire

/// The Relay service: publications and wake-ups from group nodes and gateways.
struct RelayService: Flotilla_V1_Relay.SimpleServiceProtocol {
    let backend: any RedisBackend
    let broker: PubSubBroker
    let notifier: KeyspaceNotifier
    let waits: WaitCoordinator?
    let caches: SharedCaches

    func deliver(request: Flotilla_V1_DeliverRequest, context: ServerContext) async throws
        -> Flotilla_V1_DeliverResponse
    {
        guard request.clusterID.array == backend.clusterID else { throw KvError.anotherCluster }
        var response: Flotilla_V1_DeliverResponse = Flotilla_V1_DeliverResponse()
        for wire in request.messages {
            var receivers: Int = 0
            switch RelayMessage(wire) {
            case .publish(let publication, let sequence)?:
                receivers = broker.receive(publication, sequence: sequence, from: request.sender)
            case .listen?: broker.addGuest(request.senderAddress)
            case .blocking(let message)?: waits?.receive(message, from: request.senderAddress)
            case .notify(let event)?: notifier.deliver(event)
            case .listenToKeyspace(let flags)?: notifier.addListener(request.senderAddress, flags)
            case nil: break
            }
            response.receivers.append(UInt32(clamping: receivers))
        }
        return response
    }

    func syncNotifications(request: Flotilla_V1_SyncNotificationsRequest, context: ServerContext) async throws
        -> Flotilla_V1_SyncNotificationsResponse
    {
        guard request.clusterID.array == backend.clusterID else { throw KvError.anotherCluster }
        await notifier.sync(mapNumber: request.mapNumber)
        return Flotilla_V1_SyncNotificationsResponse()
    }

    func exchangeCache(request: Flotilla_V1_ExchangeCacheRequest, context: ServerContext) async throws
        -> Flotilla_V1_ExchangeCacheResponse
    {
        guard request.clusterID.array == backend.clusterID else { throw KvError.anotherCluster }
        return caches.respond(to: CacheRequest(request)).wire
    }

    func countSubscribers(request: Flotilla_V1_CountSubscribersRequest, context: ServerContext) async throws
        -> Flotilla_V1_CountSubscribersResponse
    {
        guard request.clusterID.array == backend.clusterID else { throw KvError.anotherCluster }
        guard let kind = Topic.Kind(rawValue: request.kind) else {
            throw KvError(.invalidArgument, "unknown subscription kind \(request.kind)")
        }
        let query: SubscriberQuery = SubscriberQuery(
            kind, pattern: request.hasPattern ? request.pattern.array : nil, names: request.names.map { $0.array })
        var response: Flotilla_V1_CountSubscribersResponse = Flotilla_V1_CountSubscribersResponse()
        for (name, count) in broker.localCounts(query) {
            response.names.append(Data(name))
            response.counts.append(UInt32(clamping: count))
        }
        return response
    }
}
