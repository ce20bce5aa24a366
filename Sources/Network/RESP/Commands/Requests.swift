internal import FlotillaDataModel
public import Keyspace

/// What only the node knows, or has to look through its shards for.
public enum NodeQuestion: Sendable, Equatable {
    case time, role
    case info([String])
    /// How many others have what was acknowledged.
    case replicas
    case configuration([String])
    case setNotifications(NotificationFlags)
    case size
    case randomKey
    case keys(pattern: [UInt8])
    case scan(cursor: UInt64, pattern: [UInt8]?, count: Int, type: String?)
    case keysInSlot(Int, limit: Int?)
    case cluster(ClusterQuestion)
    case clients(ClientChoice)
    case slowLog(SlowLogQuestion)
    case flush(allDatabases: Bool)
    /// A token for `FLOTILLA.SESSION`.
    case newSession
    case publish(Publication)
    /// Compiles a script that `SCRIPT LOAD` has cached, and returns its name.
    case checkScript([UInt8])
    /// Empties the script caches of the other nodes.
    case flushScripts
    case fetch(CacheMiss)
    case subscribers(SubscriberQuery)
    case sentinel(SentinelQuery)

    /// A transaction couldn't show it what its steps so far have done.
    var goesThroughKeys: Bool {
        switch self {
        case .size, .randomKey, .keys, .scan, .keysInSlot, .flush: true
        case .time, .role, .info, .replicas, .configuration, .setNotifications, .cluster, .clients, .slowLog,
            .newSession, .publish, .checkScript, .flushScripts, .fetch, .subscribers, .sentinel:
            false
        }
    }
}

/// Whom `CLIENT LIST` and `CLIENT INFO` are about.
public enum ClientChoice: Sendable, Equatable { case all, own, some([Int64]), kind(isSubscriber: Bool) }

public enum ClusterQuestion: Sendable, Equatable { case slots, shards, nodes, info, ownID }

public enum SlowLogQuestion: Sendable, Equatable {
    /// The newest; `nil`: all.
    case get(Int?)
    case length, reset
}

/// Which clients `CLIENT KILL` means; all that is given must hold.
public struct ClientFilter: Sendable, Equatable {
    public var id: Int64?
    public var address: String?
    public var user: String?
    public var isSubscriber: Bool?
    /// Of the node, as the client reached it.
    public var localAddress: String?
    /// There are no clients of the kind that is meant.
    public var isEmpty = false
    public var skipsItself = true
    /// As before Redis 2.8.12: one address, and an error if nobody is there.
    public var isOldStyle = false
}

/// What changes the connection itself.
enum ConnectionTurn: Sendable {
    typealias Hello = (version: Int?, login: (user: [UInt8], password: [UInt8])?, name: [UInt8]?)

    case hello(Hello)
    case authenticate(user: [UInt8]?, password: [UInt8])
    case quit, reset
    case whoAmI
    case subscribe(Topic.Kind, [[UInt8]])
    case unsubscribe(Topic.Kind, [[UInt8]])
    case select(RedisDatabase)
    case followerReads(Bool)
    case listUsers(withRules: Bool)
    case multi, exec, discard, unwatch
    case watch([[UInt8]])
    case clientID, name
    case setName([UInt8])
    case setInfo(String, [UInt8])
    case replies(Replies)
    /// `CLIENT CACHING YES`.
    case cacheNext
    case kill(ClientFilter)
    /// The next write has this place in a session.
    case number(SessionStamp)

    enum Replies: Sendable { case on, off, skip }

    /// Everything else that a transaction is told it does later.
    var isTakenInTransaction: Bool {
        switch self {
        case .multi, .exec, .discard, .watch, .unwatch, .quit, .reset, .number: true
        default: false
        }
    }
}
