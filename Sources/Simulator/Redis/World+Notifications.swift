internal import FlotillaPipeline
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Checks that only committed entries cause keyspace events, and each at most once.
extension World {
    func startNotifications(_ machine: inout GroupMachine) {
        guard options.usesRedis else { return }
        let feed = KeyspaceFeed()
        // The class `n` would add reads, and so move a seed's disk faults.
        feed.flags = [.keyevent, .generic, .string, .list, .set, .hash, .sortedSet, .stream]
        machine.notifications = KeyspaceCollector(feed)
    }

    mutating func checkNotifications(on node: Int) throws {
        guard options.usesRedis, let replica = nodes[node].shell as? SimulatedReplica<GroupMachine>,
            let feed = replica.machine.notifications.feed as? KeyspaceFeed
        else { return }
        let (name, group) = (nodes[node].name, nodes[node].group)
        let items = feed.take(leading: replica.driver.core.isLeader ? replica.driver.core.term : nil)
        for item in items {
            if item.index > replica.driver.core.commit || groups[group].knowledge[item.index]?.entry.term != item.term {
                try violate("\(name) published a keyspace event of the uncommitted entry \(item.index)")
            }
            if groups[group].knowledge.notified.contains(item.index) {
                try violate("\(name) published the keyspace events of entry \(item.index) again")
            }
        }
        groups[group].knowledge.notified.formUnion(items.map { $0.index })
    }
}
