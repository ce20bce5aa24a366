internal import FlotillaAuth
internal import FlotillaDataModel
internal import Keyspace

extension Command {
    private static let flags: [String] = ["pubsub", "loading", "stale"]

    static let pubSub: [Command] =
        Topic.Kind.allCases.flatMap(subscriptionCommands) + [
            publish(.channel), publish(.shardChannel),
            Command("pubsub", -2, .authenticated, [], group: "pubsub", "Inspects subscriptions.").with([
                listChannels("channels", .channel), listChannels("shardchannels", .shardChannel),
                countSubscribers("numsub", .channel), countSubscribers("shardnumsub", .shardChannel),
                Command("pubsub|numpat", 2, .monitor, flags, group: "pubsub", "Counts the subscribed patterns.") { _ in
                    .ask(.subscribers(SubscriberQuery(.pattern, pattern: Array("*".utf8))))
                },
            ]),
        ]

    /// The channel of a key's notifications, which may be as long as the key.
    private static func isKeyChannel(_ name: [UInt8]) -> Bool {
        name.starts(with: "__keyspace@".utf8) && name.count <= "__keyspace@15__:".utf8.count + Limits.keyBytesMax
    }

    private static func checkLength(_ names: [[UInt8]]) throws {
        guard names.allSatisfy({ $0.count <= Glob.bytesMax }) else {
            throw ReplyError("ERR a channel name or pattern has at most \(Glob.bytesMax) bytes")
        }
    }

    private static func subscriptionCommands(_ kind: Topic.Kind) -> [Command] {
        let keys: CommandSpec.Keys = kind == .shardChannel ? .channels(last: -1) : .none
        return [
            Command(
                "\(kind.prefix)subscribe", -2, .authenticated, keys: keys, flags + ["noscript"], group: "pubsub",
                "Starts subscriptions."
            ) { words in
                let names = try words.rest()
                try checkLength(kind == .channel ? names.filter { !isKeyChannel($0) } : names)
                return .turn(.subscribe(kind, names))
            },
            Command(
                "\(kind.prefix)unsubscribe", -1, .authenticated, keys: keys, flags + ["noscript"], group: "pubsub",
                "Ends subscriptions."
            ) {
                .turn(.unsubscribe(kind, try $0.rest()))
            },
        ]
    }

    private static func publish(_ kind: Topic.Kind) -> Command {
        Command(
            "\(kind.prefix)publish", 3, .authenticated, keys: kind == .shardChannel ? .channels(last: 0) : .none,
            flags + ["fast"], group: "pubsub",
            "Sends a message to a channel."
        ) { words in
            let channel: [UInt8] = try words.next()
            try checkLength([channel])
            return .ask(
                .publish(Publication(channel: channel, payload: try words.next(), isSharded: kind == .shardChannel)))
        }
    }

    private static func listChannels(_ name: String, _ kind: Topic.Kind) -> Command {
        Command("pubsub|\(name)", -2, .monitor, flags, group: "pubsub", "Lists channels with subscribers.") { words in
            guard words.remaining < 2 else { throw ReplyError.syntax }
            return .ask(
                .subscribers(
                    SubscriberQuery(kind, pattern: words.remaining == 0 ? Array("*".utf8) : try words.pattern())))
        }
    }

    private static func countSubscribers(_ name: String, _ kind: Topic.Kind) -> Command {
        Command("pubsub|\(name)", -2, .monitor, flags, group: "pubsub", "Counts the subscribers of channels.") {
            .ask(.subscribers(SubscriberQuery(kind, names: try $0.rest())))
        }
    }
}
