internal import FlotillaPlacement
internal import Keyspace
internal import RaftLog

/// The invariants about the only intact copy of an acknowledged write. Only the operator may give it up.
extension World {
    /// The directory is about to be deleted.
    func checkIsNotOnlyCopy(_ node: Int) throws {
        // Its directory has another name.
        guard managed.diverged[node] == nil else { return }
        let (name, gid) = (nodes[node].name, nodes[node].group)
        if managed.lostWrites[node] != nil { try violate("\(name) is deleted with the only copy of its writes") }
        guard hasSilentDamage(gid), !silentDamage.isAccepted, try hasIntactCopy(node) else { return }
        let others = groups[gid].nodes.filter { $0 != node && hasDirectory($0) }
        if try others.contains(where: holdsDamage), try !others.contains(where: hasIntactCopy) {
            try violate("\(name) is deleted with the only intact copy of a shard")
        }
    }

    /// A replica with lost writes takes no entry or snapshot from its group.
    func checkLostWritesAreKept() throws {
        for (node, index) in managed.lostWrites.sorted(by: { $0.key < $1.key })
        where nodes[node].shell.map({ $0.driver.core.applied != index }) == true {
            try violate("\(nodes[node].name) overwrites the only copy of its writes")
        }
    }

    /// Call it after the faults and a consistency check.
    func checkLossIsReported() throws {
        guard managed.health?.isHealthy == true else { return }
        if let node = managed.lostWrites.keys.min() {
            try violate("the cluster is reported healthy without the writes that \(nodes[node].name) has")
        }
        for node in expectedGroups.compactMap(leader(of:)) where try !silentDamage.isAccepted && holdsDamage(node) {
            try violate("the cluster is reported healthy, although \(nodes[node].name) serves a damaged shard")
        }
    }

    func hasDirectory(_ node: Int) -> Bool {
        nodes[node].layout != nil && !managed.deleted.contains(node) && managed.diverged[node] == nil
            && !managed.destroyed.contains(node)
    }
}
