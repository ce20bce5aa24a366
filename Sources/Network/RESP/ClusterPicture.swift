public import Keyspace

/// The cluster as Redis' clients are told of it: which node leads which slots.
public struct ClusterPicture: Sendable, Equatable {
    public struct Node: Sendable, Equatable {
        /// 40 hexadecimal digits.
        public var id: String
        /// Where it serves Redis' clients.
        public var address: Address
        public var leads: Bool
        /// It did not respond to the last status request.
        public var hasFailed: Bool

        public init(id: String, address: Address, leads: Bool, hasFailed: Bool = false) {
            self.hasFailed = hasFailed
            self.id = id
            self.address = address
            self.leads = leads
        }
    }

    /// A group, as what Redis calls a shard.
    public struct Group: Sendable, Equatable {
        public var nodes: [Node]
        public var slots: [ClosedRange<Int>]
        public var epoch: UInt64
        /// Some node has said that it leads. Otherwise the one that leads in the picture is the likeliest to do so.
        public var isLed: Bool

        public init(nodes: [Node], slots: [ClosedRange<Int>], epoch: UInt64, isLed: Bool = true) {
            self.nodes = nodes
            self.slots = slots
            self.epoch = epoch
            self.isLed = isLed
        }

        fileprivate var leader: Node? { nodes.first(where: \.leads) }
    }

    public var groups: [Group]
    /// The one who says it.
    public var ownID: String
    /// The shard map's number.
    public var epoch: UInt64

    public init(groups: [Group], ownID: String, epoch: UInt64) {
        self.groups = groups
        self.ownID = ownID
        self.epoch = epoch
    }

    /// The slots of a group's shards, neighbours together.
    public static func slots(of gid: GroupID, in map: ShardMap) -> [ClosedRange<Int>] {
        var found: [ClosedRange<Int>] = []
        let count = map.shardCount
        for shard in map.shardIDs where map[shard].gid == gid {
            let first = (shard.index * Limits.slotCount + count - 1) / count
            let last = ((shard.index + 1) * Limits.slotCount + count - 1) / count - 1
            if let before = found.last, before.upperBound + 1 == first {
                found[found.count - 1] = before.lowerBound...last
            } else {
                found.append(first...last)
            }
        }
        return found
    }

    /// From what a cluster, a group and a replica are called: the same as long as they are the same.
    public static func nodeID(cluster: [UInt8], gid: GroupID, replica: UInt64) -> String {
        func digits(_ number: UInt64, _ count: Int) -> String {
            let text = String(number, radix: 16)
            return String(repeating: "0", count: max(0, count - text.count)) + text.suffix(count)
        }
        return digits(ShardMap.mark(ofCluster: cluster), 16) + digits(gid.rawValue, 16) + digits(replica, 8)
    }

    public func answer(to question: ClusterQuestion) -> RESPValue {
        switch question {
        case .ownID: .string(ownID)
        case .slots: slots
        case .shards: shards
        case .nodes: .lines(nodes)
        case .info: .lines(info)
        }
    }

    /// Of groups without a known node nothing can be said.
    private var slots: RESPValue {
        func describe(_ node: Node) -> RESPValue {
            .array([.string(node.address.host), .integer(node.address.port), .string(node.id), .map([])])
        }
        var ranges: [(first: Int, answer: RESPValue)] = []
        for group in groups {
            guard let leader = group.leader else { continue }
            let nodes = [describe(leader)] + group.nodes.filter { $0 != leader && !$0.hasFailed }.map(describe)
            for range in group.slots {
                let ends = [RESPValue.integer(range.lowerBound), .integer(range.upperBound)]
                ranges.append((range.lowerBound, .array(ends + nodes)))
            }
        }
        // Who hears of no slots at all takes it for the whole truth; told this, clients ask another node.
        if ranges.isEmpty, groups.contains(where: { !$0.slots.isEmpty }) {
            return .error("CLUSTERDOWN no known node serves any slot")
        }
        return .array(ranges.sorted { $0.first < $1.first }.map(\.answer))
    }

    private var shards: RESPValue {
        .array(
            groups.map { group in
                let nodes = group.nodes.map { node in
                    RESPValue.map([
                        .string("id"), .string(node.id), .string("port"), .integer(node.address.port), .string("ip"),
                        .string(node.address.host), .string("endpoint"), .string(node.address.host), .string("role"),
                        .string(node.leads ? "master" : "replica"), .string("replication-offset"), .integer(0),
                        .string("health"), .string(node.hasFailed ? "fail" : "online"),
                    ])
                }
                let slots = group.slots.flatMap { [RESPValue.integer($0.lowerBound), .integer($0.upperBound)] }
                return .map([.string("slots"), .array(slots), .string("nodes"), .array(nodes)])
            })
    }

    private var nodes: String {
        var text = ""
        for group in groups {
            for node in group.nodes {
                let flags =
                    (node.id == ownID ? "myself," : "") + (node.leads ? "master" : "slave")
                    + (node.hasFailed ? ",fail" : "")
                let leader = node.leads ? "-" : group.leader?.id ?? "-"
                // The second port is that of Redis' own bus, which there isn't.
                text +=
                    "\(node.id) \(node.address.host):\(node.address.port)@0 \(flags) \(leader) 0 0 \(group.epoch) "
                text += node.hasFailed ? "disconnected" : "connected"
                if node.leads {
                    for range in group.slots {
                        text += " \(range.lowerBound)" + (range.count > 1 ? "-\(range.upperBound)" : "")
                    }
                }
                text += "\n"
            }
        }
        return text
    }

    private var info: String {
        let served = groups.filter { $0.leader != nil && $0.isLed }.reduce(0) {
            $0 + $1.slots.reduce(0) { $0 + $1.count }
        }
        let fields: [(String, String)] = [
            ("cluster_state", served == Limits.slotCount ? "ok" : "fail"), ("cluster_slots_assigned", "\(served)"),
            ("cluster_slots_ok", "\(served)"), ("cluster_slots_pfail", "0"), ("cluster_slots_fail", "0"),
            ("cluster_known_nodes", "\(groups.reduce(0) { $0 + $1.nodes.count })"),
            ("cluster_size", "\(groups.count { !$0.slots.isEmpty })"), ("cluster_current_epoch", "\(epoch)"),
            ("cluster_my_epoch", "\(epoch)"),
        ]
        return fields.map { "\($0.0):\($0.1)\r\n" }.joined()
    }
}

extension RESPValue {
    /// What a client hears that the cluster didn't serve.
    ///
    /// - Parameters:
    ///   - slot: of the command's keys.
    ///   - other: where the node serves Redis' clients that the error names; `nil`: nobody knows.
    public static func refusal(_ error: KvError, slot: Int, other: Address?) -> RESPValue {
        switch error.code {
        case .notLeader, .wrongGroup:
            // The client asks the same node about the cluster, or tries again. What lies before the last colon is the host,
            // without brackets, if it is an address with colons too.
            other.map { .error("MOVED \(slot) \($0.host):\($0.port)") }
                ?? .error("CLUSTERDOWN Hash slot not served: \(error.message)")
        case .noLeader, .unavailable: .error("CLUSTERDOWN \(error.message)")
        case .failedPrecondition where error.denial != nil:
            .error("\(error.denial == .unauthenticated ? "NOAUTH" : "NOPERM") \(error.message)")
        case .busy: .error("TRYAGAIN \(error.message)")
        case .noSpace: .error("OOM \(error.message)")
        case .outcomeUnknown:
            .error("UNKNOWN \(error.message); the write may have been executed, closing the connection")
        default: .error("ERR \(error.message)")
        }
    }
}
