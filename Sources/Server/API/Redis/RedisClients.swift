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

        mutating func note(_ conversation: Conversation) {
            (version, isSubscriber) = (conversation.version, !conversation.subscriptions.isEmpty)
            (subscriptions, queued) = (conversation.subscriptions.counts, conversation.queued)
            isReadOnly = conversation.allowsFollowerReads
            (name, library) = (conversation.name, conversation.library)
            (user, database) = (conversation.login.userName, conversation.database.number)
        }
    }

    /// A connection updates its own record, without the lock of all.
    final class Record: Sendable {
        let state: Mutex<Client>

        var client: Client { state.withLock { $0 } }

        init(_ channel: any Channel) {
            func name(_ address: SocketAddress?) -> String {
                let host = address?.ipAddress ?? ""
                return (host.contains(":") ? "[\(host)]" : host) + ":\(address?.port ?? 0)"
            }
            let (address, local, now) = (name(channel.remoteAddress), name(channel.localAddress), HostClock.monotonic())
            state = Mutex(
                Client(address: address, localAddress: local, since: now, heardAt: now) { channel.close(promise: nil) })
        }
    }

    private struct State {
        /// A random start keeps the IDs of all processes apart, across restarts too, without any coordination. They stay
        /// below 2⁵³, which JavaScript and Lua can represent.
        var last: Int64 = .random(in: 0..<1 << 52)
        var clients: [Int64: Record] = [:]
    }

    private let state = Mutex(State())

    var count: Int { state.withLock { $0.clients.count } }

    private var all: [Int64: Client] { state.withLock { $0.clients }.mapValues(\.client) }

    /// The id of a connection that is about to begin.
    func number() -> Int64 {
        state.withLock { state in
            state.last += 1
            return state.last
        }
    }

    func open(_ id: Int64, _ record: Record) { state.withLock { $0.clients[id] = record } }

    func describe(_ id: Int64) -> (address: String, name: [UInt8]) {
        state.withLock { $0.clients[id] }?.state.withLock { ($0.address, $0.name) } ?? ("", [])
    }

    func close(_ id: Int64) { state.withLock { $0.clients[id] }?.client.close() }

    /// Closes the connections of subscribers and blocked clients.
    func closeWaiting() {
        for client in all.values where client.isSubscriber || client.activity.isBlocked {
            client.close()
        }
    }

    func end(_ id: Int64) { state.withLock { $0.clients[id] = nil } }

    /// Returns the selected connections by ID, each with its line of `CLIENT LIST` unless the query closes it.
    ///
    /// - Parameters:
    ///   - asker: stays open, because it must get its reply first.
    ///   - bytesMax: cuts the list. Unnamed connections are left out first.
    func execute(_ query: ClientQuery, asker: Int64? = nil, bytesMax: Int = .max) -> [Int64: String] {
        let selected = all.filter { id, client in
            query.ids?.contains(id) != false && id != query.exceptID && query.isSubscriber != !client.isSubscriber
                && (query.user == nil || query.user == client.user)
                && (query.address == nil || query.address == client.address)
                && (query.localAddress == nil || query.localAddress == client.localAddress)
        }
        if query.kills {
            for (id, client) in selected where id != asker { client.close() }
            return selected.mapValues { _ in "" }
        }
        var (lines, bytesLeft) = ([Int64: String](), bytesMax)
        let now = HostClock.monotonic()
        for isNamed in [true, false] {
            for (id, client) in selected where client.name.isEmpty != isNamed && bytesLeft > 0 {
                let line = client.info(id: id, now: now)
                (lines[id], bytesLeft) = (line, bytesLeft - line.utf8.count - 16)
            }
        }
        return lines
    }
}
