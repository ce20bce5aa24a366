internal import FlotillaAuth
internal import FlotillaDataModel
package import Keyspace

/// A discovery command of Redis Sentinel. Each host names itself as the master while it is ready.
public enum SentinelQuery: Sendable, Equatable {
    case masters
    case master(name: [UInt8])
    case address(name: [UInt8])
    /// Replicas or other Sentinels. Clients list all hosts themselves.
    case others(name: [UInt8])

    private static let masterName: String = "flotilla"

    package func reply(master: Address, isReady: Bool) -> RESPValue {
        let fields: KeyValuePairs = [
            "name": Self.masterName, "ip": master.host, "port": "\(master.port)", "role-reported": "master",
            "flags": isReady ? "master" : "s_down,master", "num-slaves": "0", "num-other-sentinels": "0", "quorum": "1",
        ]
        let state = RESPValue.map(fields.flatMap { [.string($0.key), .string($0.value)] })
        let name = Array(Self.masterName.utf8)
        switch self {
        case .masters: return .array([state])
        case .master(name): return state
        case .address(name) where isReady: return .array([.string(master.host), .string("\(master.port)")])
        case .address: return .nullArray
        case .others(name): return .array([])
        case .master, .others: return .error("ERR No such master with that name; use \(Self.masterName)")
        }
    }
}

extension Command {
    static let sentinel: [Command] = [
        discovery("sentinel", -2, "Lets Sentinel clients find a ready host.").with([
            discovery("sentinel|masters", 2, "Lists this host as the master.") { _ in .ask(.sentinel(.masters)) },
            discovery("sentinel|master", 3, "Describes this host.") { .ask(.sentinel(.master(name: try $0.next()))) },
            discovery("sentinel|get-master-addr-by-name", 3, "Returns this host's address while it is ready.") {
                .ask(.sentinel(.address(name: try $0.next())))
            },
            emptyList("replicas"), emptyList("slaves"), emptyList("sentinels"),
        ])
    ]

    private static func emptyList(_ name: String) -> Command {
        discovery("sentinel|\(name)", 3, "Returns an empty list.") { .ask(.sentinel(.others(name: try $0.next()))) }
    }

    private static func discovery(_ name: String, _ arity: Int, _ summary: String, make: Handler? = nil) -> Command {
        Command(name, arity, .authenticated, ["noscript", "loading", "stale"], group: "server", summary, make: make)
    }
}
