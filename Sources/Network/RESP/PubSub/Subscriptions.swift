internal import FlotillaAuth

/// The subscriptions of one connection.
package struct Subscriptions: Sendable {
    package typealias Counts = (channels: Int, patterns: Int, shardChannels: Int, bytes: Int)

    private static let countMax: Int = 32_768
    /// The memory of a subscription beside its name, here and in the node's table.
    private static let overheadBytes: Int = 192
    /// The commands that a RESP2 subscriber may send.
    static let allowedCommands: Set<String> = Set(
        ["ping", "quit", "reset"]
            + Topic.Kind.allCases.flatMap { ["\($0.prefix)subscribe", "\($0.prefix)unsubscribe"] })

    package private(set) var topics: Set<Topic> = []
    /// Topics that were added or removed. The connection clears it when it updates the node's table.
    package var changed: [Topic] = []
    private(set) var heldBytes: Int = 0
    private var shardChannels: Int = 0
    private var patterns: Int = 0

    package var isEmpty: Bool { topics.isEmpty }
    package var counts: Counts { (topics.count - patterns - shardChannels, patterns, shardChannels, heldBytes) }

    mutating func subscribe(_ kind: Topic.Kind, _ names: [[UInt8]], rights: Rights?) -> RESPValue {
        guard let rights, names.allSatisfy({ Topic(kind, $0).isAllowed(by: rights) }) else {
            return Publication.denied
        }
        guard topics.count + names.count(where: { !topics.contains(Topic(kind, $0)) }) <= Self.countMax else {
            return .error(
                "ERR a connection has at most \(Self.countMax) subscriptions; use patterns or more connections")
        }
        return .push(
            names.map { name in
                if topics.insert(Topic(kind, name)).inserted { record(Topic(kind, name), change: 1) }
                return confirmation("subscribe", kind, .bytes(name))
            })
    }

    /// Without names, it ends all subscriptions of the kind.
    mutating func unsubscribe(_ kind: Topic.Kind, _ names: [[UInt8]]) -> RESPValue {
        let names: [[UInt8]] = names.isEmpty ? topics.filter { $0.kind == kind }.map { $0.name } : names
        guard !names.isEmpty else { return .push([confirmation("unsubscribe", kind, .null)]) }
        return .push(
            names.map { name in
                if let topic = topics.remove(Topic(kind, name)) { record(topic, change: -1) }
                return confirmation("unsubscribe", kind, .bytes(name))
            })
    }

    package mutating func removeAll() {
        for topic in exchange(&topics, with: []) { record(topic, change: -1) }
    }

    private mutating func record(_ topic: Topic, change: Int) {
        changed.append(topic)
        heldBytes += change * (topic.name.count + Self.overheadBytes)
        if topic.kind == .shardChannel { shardChannels += change }
        if topic.kind == .pattern { patterns += change }
    }

    private func confirmation(_ action: String, _ kind: Topic.Kind, _ name: RESPValue) -> [RESPValue] {
        [
            .string(kind.prefix + action), name,
            .integer(kind == .shardChannel ? shardChannels : topics.count - shardChannels),
        ]
    }
}
