internal import FlotillaAuth
internal import FlotillaDataModel
internal import Keyspace

/// A discovery command of Redis Sentinel.
public enum SentinelQuery: Sendable, Equatable {
    case masters
    case master(name: [UInt8])
    case address(name: [UInt8])
    /// Replicas. There are none, because every host accepts writes.
    case others(name: [UInt8])
    case sentinels(name: [UInt8])
}

/// A host's `MasterChoice`, in the terms of Redis Sentinel.
package struct SentinelView: Sendable {
    private static let name: String = "flotilla"
    /// A Sentinel port serves these, and their subcommands.
    static let commands: Set<String> = [
        "auth", "client", "command", "hello", "info", "ping", "psubscribe", "punsubscribe", "quit", "reset", "role",
        "sentinel", "subscribe", "unsubscribe",
    ]
    package static let role: RESPValue = .array([.string("sentinel"), .array([.string(name)])])

    let master: Address
    let isMasterUp: Bool
    let others: [(address: Address, isUp: Bool)]
    let otherCount: Int

    /// Redis also announces the old master as a replica, and node-redis notices only that event.
    static func events(from old: Address, to new: Address) -> [Publication] {
        let (from, to) = ("\(old.host) \(old.port)", "\(new.host) \(new.port)")
        return [
            Publication(sentinelEvent: "+switch-master", "\(name) \(from) \(to)"),
            Publication(sentinelEvent: "+slave", "slave \(old) \(from) @ \(name) \(to)"),
        ]
    }

    /// The section of `INFO`.
    package var info: [(String, String)] {
        let status = "status=\(isMasterUp ? "ok" : "sdown"),address=\(master),slaves=0,sentinels=\(otherCount + 1)"
        return [("sentinel_masters", "1"), ("sentinel_tilt", "0"), ("master0", "name=\(Self.name),\(status)")]
    }

    package func reply(to query: SentinelQuery) -> RESPValue {
        let state = Self.describe(
            master, name: Self.name, role: "master", isUp: isMasterUp,
            [
                "role-reported": "master", "config-epoch": "0", "num-slaves": "0",
                "num-other-sentinels": "\(otherCount)", "quorum": "1",
            ])
        let name = Array(Self.name.utf8)
        switch query {
        case .masters: return .array([state])
        case .master(name): return state
        case .address(name) where isMasterUp: return .array([.string(master.host), .string("\(master.port)")])
        case .address: return .nullArray
        case .others(name): return .array([])
        case .sentinels(name):
            return .array(others.map { Self.describe($0, name: "\($0)", role: "sentinel", isUp: $1) })
        case .master, .others, .sentinels: return .error("ERR No such master with that name; use \(Self.name)")
        }
    }

    private static func describe(
        _ address: Address, name: String, role: String, isUp: Bool, _ more: KeyValuePairs<String, String> = [:]
    ) -> RESPValue {
        let fields: KeyValuePairs = [
            "name": name, "ip": address.host, "port": "\(address.port)", "flags": isUp ? role : "s_down,\(role)",
        ]
        return .map([fields, more].joined().flatMap { [.string($0.key), .string($0.value)] })
    }
}

extension Command {
    static let sentinel: [Command] = [
        discovery("sentinel", -2, "Lets Sentinel clients find a ready host.").with([
            discovery("sentinel|masters", 2, "Lists the master.") { _ in .ask(.sentinel(.masters)) },
            discovery("sentinel|master", 3, "Describes the master.") { .ask(.sentinel(.master(name: try $0.next()))) },
            discovery("sentinel|get-master-addr-by-name", 3, "Returns the address of a ready host.") {
                .ask(.sentinel(.address(name: try $0.next())))
            },
            discovery("sentinel|sentinels", 3, "Lists other hosts.") {
                .ask(.sentinel(.sentinels(name: try $0.next())))
            },
            emptyList("replicas"), emptyList("slaves"),
        ])
    ]

    private static func emptyList(_ name: String) -> Command {
        discovery("sentinel|\(name)", 3, "Returns an empty list.") { .ask(.sentinel(.others(name: try $0.next()))) }
    }

    private static func discovery(_ name: String, _ arity: Int, _ summary: String, make: Handler? = nil) -> Command {
        Command(name, arity, .authenticated, ["noscript", "loading", "stale"], group: "server", summary, make: make)
    }
}
