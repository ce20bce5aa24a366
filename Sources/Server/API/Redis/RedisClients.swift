internal import FlotillaDataModel
internal import FlotillaRESP
internal import Keyspace
internal import NIOCore
internal import RaftHost
internal import Synchronization

/// The connections of Redis' clients, as `CLIENT LIST` tells of them.
final class RedisClients: Sendable {
    struct Client: Sendable {
        var address: String
        /// Of the node, as the client reached it.
        var localAddress: String
        var since: UInt64
        var heardAt: UInt64
        var name: [UInt8] = []
        var library: (name: [UInt8], version: [UInt8]) = ([], [])
        var command = ""
        var version = 2
        var isSubscriber: Bool = false
        var subscriptions: Subscriptions.Counts = (0, 0, 0, 0)
        var queued: (commands: Int, bytes: Int)?
        var isReadOnly: Bool = false
        var activity: Activity = Activity()
        var database: Int = 0
        var user: String = RedisLogin.defaultUser
        let close: @Sendable () -> Void

        mutating func note(_ conversation: Conversation, at now: UInt64) {
            (heardAt, command, version) = (now, conversation.lastCommand, conversation.version)
            isSubscriber = !conversation.subscriptions.isEmpty
            (subscriptions, queued) = (conversation.subscriptions.counts, conversation.queued)
            isReadOnly = conversation.allowsFollowerReads
            (name, library) = (conversation.name, conversation.library)
            (user, database) = (conversation.login.userName, conversation.database.number)
        }
    }

    private struct State {
        var last: Int64 = 0
        var clients: [Int64: Client] = [:]
    }

    private let state = Mutex(State())

    var count: Int { state.withLock { $0.clients.count } }

    /// The id of a connection that is about to begin.
    func number() -> Int64 {
        state.withLock { state in
            state.last += 1
            return state.last
        }
    }

    func open(_ id: Int64, _ address: String, at local: String, close: @escaping @Sendable () -> Void) {
        let now = HostClock.monotonic()
        let client = Client(address: address, localAddress: local, since: now, heardAt: now, close: close)
        state.withLock { $0.clients[id] = client }
    }

    func heard(_ conversation: Conversation) {
        let now = HostClock.monotonic()
        state.withLock { state in
            state.clients[conversation.id]?.note(conversation, at: now)
        }
    }

    func update(_ activity: Activity, of id: Int64) { state.withLock { $0.clients[id]?.activity = activity } }

    func describe(_ id: Int64) -> (address: String, name: [UInt8]) {
        state.withLock { $0.clients[id].map { ($0.address, $0.name) } } ?? ("", [])
    }

    func close(_ id: Int64) { state.withLock { $0.clients[id] }?.close() }

    /// Closes the connections of subscribers and blocked clients.
    func closeWaiting() {
        for client in state.withLock({ $0.clients }).values where client.isSubscriber || client.activity.isBlocked {
            client.close()
        }
    }

    func end(_ id: Int64) { state.withLock { $0.clients[id] = nil } }

    func text(_ choice: ClientChoice, for own: Int64) -> String {
        let now = HostClock.monotonic()
        var clients = state.withLock { $0.clients }
        switch choice {
        case .all: break
        case .kind(let isSubscriber): clients = clients.filter { $0.value.isSubscriber == isSubscriber }
        case .own: clients = clients[own].map { [own: $0] } ?? [:]
        case .some(let ids):
            let meant = Set(ids)
            clients = clients.filter { meant.contains($0.key) }
        }
        return clients.sorted { $0.key < $1.key }.map { $1.info(id: $0, now: now) }.joined()
    }

    /// - Returns: what the one who asks hears, and whether its own connection is to end behind that.
    func kill(_ filter: ClientFilter, by own: Int64) -> (answer: RESPValue, endsAsker: Bool) {
        let meant = state.withLock { $0.clients }.filter { id, client in
            !filter.isEmpty && (filter.id == nil || filter.id == id)
                && (filter.user == nil || filter.user == client.user)
                && (filter.address == nil || filter.address == client.address)
                && (filter.localAddress == nil || filter.localAddress == client.localAddress)
                && filter.isSubscriber != !client.isSubscriber
                && !(filter.skipsItself && id == own)
        }
        for (id, client) in meant where id != own { client.close() }
        let answer: RESPValue =
            !filter.isOldStyle ? .integer(meant.count) : meant.isEmpty ? .error("ERR No such client") : .ok
        return (answer, meant[own] != nil)
    }
}
