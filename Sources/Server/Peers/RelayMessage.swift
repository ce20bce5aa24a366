internal import FlotillaPipeline
internal import FlotillaRESP
internal import FoundationEssentials
internal import Keyspace
internal import Wire

/// A transient message between group nodes. relay.proto describes each kind.
enum RelayMessage: Sendable {
    case publish(Publication, sequence: UInt64)
    case listen
    case blocking(WaitMessage)
    case notify(KeyspaceEvent)
    case listenToKeyspace(NotificationFlags)

    /// An upper bound on the encoded size.
    var bytes: Int {
        switch self {
        case .publish(let publication, _): publication.channel.count + publication.payload.count + 64
        case .blocking(.wait(let client, _)): client.keys.reduce(64 + (client.queue?.count ?? 0)) { $0 + $1.count + 4 }
        case .blocking(.wake(let ids, let key, _)): 8 * ids.count + key.count + 64
        case .notify(let event): event.bytes
        case .listen, .listenToKeyspace, .blocking(.cancelWait): 64
        }
    }

    init?(_ wire: Flotilla_V1_RelayMessage) {
        switch wire.kind {
        case .publish(let sent)?:
            self = .publish(
                Publication(channel: sent.channel.array, payload: sent.payload.array, isSharded: sent.sharded),
                sequence: sent.sequence)
        case .listen?: self = .listen
        case .notify(let sent)?:
            self = .notify(KeyspaceEvent(sent.event, NotificationFlags(rawValue: sent.flags), key: sent.key.array))
        case .listenToKeyspace(let bits)?: self = .listenToKeyspace(NotificationFlags(rawValue: bits))
        case .wait(let sent)?:
            let client = BlockedClient(
                id: sent.id, keys: sent.keys.map { $0.array }, queue: sent.hasQueue ? sent.queue.array : nil)
            self = .blocking(.wait(client, waited: sent.waitedMs))
        case .cancelWait(let id)?: self = .blocking(.cancelWait(id))
        case .wake(let sent)?:
            self = .blocking(.wake([sent.id] + sent.nextIds, key: sent.key.array, version: sent.version))
        case nil: return nil
        }
    }

    var wire: Flotilla_V1_RelayMessage {
        var wire: Flotilla_V1_RelayMessage = Flotilla_V1_RelayMessage()
        switch self {
        case .publish(let publication, let sequence):
            wire.publish.sequence = sequence
            wire.publish.channel = Data(publication.channel)
            wire.publish.payload = Data(publication.payload)
            wire.publish.sharded = publication.isSharded
        case .listen: wire.listen = true
        case .notify(let event):
            wire.notify.key = Data(event.key)
            wire.notify.event = event.name
            wire.notify.flags = event.flags.rawValue
        case .listenToKeyspace(let flags): wire.listenToKeyspace = flags.rawValue
        case .blocking(.wait(let client, let waited)):
            wire.wait.id = client.id
            wire.wait.keys = client.keys.map { Data($0) }
            wire.wait.waitedMs = waited
            if let queue = client.queue { wire.wait.queue = Data(queue) }
        case .blocking(.cancelWait(let id)): wire.cancelWait = id
        case .blocking(.wake(let ids, let key, let version)):
            (wire.wake.id, wire.wake.nextIds) = (ids[0], Array(ids.dropFirst()))
            wire.wake.key = Data(key)
            wire.wake.version = version
        }
        return wire
    }
}
