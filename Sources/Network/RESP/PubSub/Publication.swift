package import FlotillaAuth
internal import FlotillaDataModel
package import Keyspace

/// A message for the subscribers of a channel. Channels are shared by all databases.
public struct Publication: Sendable, Equatable {
    public let channel: [UInt8]
    public let payload: [UInt8]
    public let isSharded: Bool
    /// The stored key of a keyspace notification. Only subscribers that may read it get the message.
    package private(set) var key: [UInt8]?
    /// Every subscriber may get it. It never leaves its host.
    package private(set) var isSentinelEvent: Bool = false

    public init(channel: [UInt8], payload: [UInt8], isSharded: Bool) {
        (self.channel, self.payload, self.isSharded) = (channel, payload, isSharded)
    }

    init(sentinelEvent channel: String, _ text: String) {
        self.init(channel: Array(channel.utf8), payload: Array(text.utf8), isSharded: false)
        isSentinelEvent = true
    }

    /// The messages for an event. In standalone mode, a key outside the databases has none.
    package static func notifications(of event: KeyspaceEvent, isStandalone: Bool) -> [Publication] {
        let database = isStandalone ? event.key.withUnsafeBytes(RedisDatabase.holding) : .keyspace
        guard let database else { return [] }
        let (key, name) = (database.clientKey(event.key), Array(event.name.utf8))
        func message(_ kind: String, _ subject: [UInt8], _ payload: [UInt8]) -> [Publication] {
            let channel = Array("__\(kind)@\(database.number)__:".utf8) + subject
            var publication = Publication(channel: channel, payload: payload, isSharded: false)
            publication.key = event.key
            return [publication]
        }
        return (event.flags.contains(.keyspace) ? message("keyspace", key, name) : [])
            + (event.flags.contains(.keyevent) ? message("keyevent", name, key) : [])
    }

    static let denied: RESPValue = .error(
        "NOPERM this user has no permissions to access one of the channels used as arguments")

    /// A grant for a key prefix also covers the channels with that prefix.
    package func refusal(by rights: Rights?) -> RESPValue? { rights?.canWrite(channel) == true ? nil : Self.denied }

    package func message(for topic: Topic) -> RESPValue {
        let pattern: [RESPValue] = topic.kind == .pattern ? [.bytes(topic.name)] : []
        return .push([[.string(topic.kind.prefix + "message")] + pattern + [.bytes(channel), .bytes(payload)]])
    }
}

/// A channel or pattern that clients subscribe to.
public struct Topic: Sendable, Hashable {
    /// The raw values are sent between nodes.
    public enum Kind: UInt32, Sendable, CaseIterable {
        case channel, pattern, shardChannel

        /// Of the names of its commands and messages.
        var prefix: String { self == .channel ? "" : self == .pattern ? "p" : "s" }
    }

    public let kind: Kind
    public let name: [UInt8]

    public init(_ kind: Kind, _ name: [UInt8]) { (self.kind, self.name) = (kind, name) }

    /// They cover `__key*__:*`, and the channels and patterns of Sentinel clients.
    private static let notificationPrefixes: [String] = ["__key", "+", "[-+]", "switch-master"]

    /// Any user may subscribe to it, because each message is checked at delivery.
    private var isForNotifications: Bool {
        kind != .shardChannel && Self.notificationPrefixes.contains { name.starts(with: $0.utf8) }
    }

    package func isAllowed(by rights: Rights) -> Bool {
        isForNotifications || rights.canRead(kind == .pattern ? Glob(name).prefix : name)
    }
}

/// A `PUBSUB` subcommand.
public struct SubscriberQuery: Sendable, Equatable {
    public let kind: Topic.Kind
    /// Selects the names that match. Without it, `names` selects them.
    public let pattern: [UInt8]?
    public let names: [[UInt8]]

    public init(_ kind: Topic.Kind, pattern: [UInt8]? = nil, names: [[UInt8]] = []) {
        (self.kind, self.pattern, self.names) = (kind, pattern, names)
    }

    package func reply(_ counts: [[UInt8]: Int]) -> RESPValue {
        if kind == .pattern { return .integer(counts.count) }
        guard pattern == nil else {
            return .array(counts.keys.sorted { $0.lexicographicallyPrecedes($1) }.map { .bytes($0) })
        }
        return .array(names.flatMap { name -> [RESPValue] in [.bytes(name), .integer(counts[name, default: 0])] })
    }
}
