internal import FlotillaDataModel

extension Command {
    private static let flags: [String] = ["pubsub", "loading", "stale"]

    static let pubSub: [Command] =
        Topic.Kind.allCases.flatMap(subscriptionCommands) + [
            publish(.channel), publish(.shardChannel),
            Command("pubsub", -2, [], group: "pubsub", "Inspects subscriptions.") { _ throws(CommandError) in
                throw .syntax
            }.with([
                listChannels("channels", .channel), listChannels("shardchannels", .shardChannel),
                countSubscribers("numsub", .channel), countSubscribers("shardnumsub", .shardChannel),
                Command("pubsub|numpat", 2, flags, group: "pubsub", "Counts the subscribed patterns.") { _ in
                    .ask(.subscribers(SubscriberQuery(.pattern, pattern: Array("*".utf8))))
                },
            ]),
        ]

    /// `COMMAND` reports sharded channels as keys, because cluster clients route by them. They get no database prefix.
    private static func routing(_ kind: Topic.Kind, last: Int) -> Keys {
        kind == .shardChannel ? Keys(first: 1, last: last, step: 1, find: { _ in [] }) : .none
    }

    private static func checkLength(_ names: [[UInt8]]) throws(CommandError) {
        guard names.allSatisfy({ $0.count <= Glob.bytesMax }) else {
            throw CommandError("ERR a channel name or pattern has at most \(Glob.bytesMax) bytes")
        }
    }

    private static func subscriptionCommands(_ kind: Topic.Kind) -> [Command] {
        let keys: Keys = routing(kind, last: -1)
        return [
            Command("\(kind.prefix)subscribe", -2, keys, flags + ["noscript"], group: "pubsub", "Starts subscriptions.")
            { words throws(CommandError) in
                try checkLength(words.all)
                return .turn(.subscribe(kind, words.rest()))
            },
            Command("\(kind.prefix)unsubscribe", -1, keys, flags + ["noscript"], group: "pubsub", "Ends subscriptions.")
            {
                .turn(.unsubscribe(kind, $0.rest()))
            },
        ]
    }

    private static func publish(_ kind: Topic.Kind) -> Command {
        Command(
            "\(kind.prefix)publish", 3, routing(kind, last: 1), flags + ["fast"], group: "pubsub",
            "Sends a message to a channel."
        ) { words throws(CommandError) in
            let channel: [UInt8] = try words.next()
            try checkLength([channel])
            return .ask(
                .publish(Publication(channel: channel, payload: try words.next(), isSharded: kind == .shardChannel)))
        }
    }

    private static func listChannels(_ name: String, _ kind: Topic.Kind) -> Command {
        Command("pubsub|\(name)", -2, flags, group: "pubsub", "Lists channels with subscribers.") {
            words throws(CommandError) in
            guard words.left < 2 else { throw .syntax }
            return .ask(
                .subscribers(SubscriberQuery(kind, pattern: words.isAtEnd ? Array("*".utf8) : try words.pattern())))
        }
    }

    private static func countSubscribers(_ name: String, _ kind: Topic.Kind) -> Command {
        Command("pubsub|\(name)", -2, flags, group: "pubsub", "Counts the subscribers of channels.") {
            .ask(.subscribers(SubscriberQuery(kind, names: $0.rest())))
        }
    }
}
