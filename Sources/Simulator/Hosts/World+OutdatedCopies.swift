internal import RaftLog

/// A host restarts from an older copy of its disk.
///
/// Its replicas could vote before they notice, which Raft does not tolerate, so no other fault runs at the same time.
extension World {
    private static let copyAge: UInt64 = 400
    private static let restoreTime: UInt64 = 400

    mutating func restoreOlderDisk(of machine: ManagedHosts.Machine) {
        let followers = machine.supervision.keys.sorted().filter {
            nodes[$0].shell?.driver.core.isLeader == false && nodes[$0].directory.hasJoined
        }
        let copies = followers.compactMap { node in nodes[node].disk.copy().map { (node: node, disk: $0) } }
        managed.restored.formUnion(copies.map(\.node))
        managed.restoringUntil = now + Self.copyAge + Self.restoreTime
        queue.schedule(.hosts { try $0.cutPower(of: machine, for: Self.restoreTime + 1) }, at: now + Self.copyAge)
        queue.schedule(
            .hosts { world in for copy in copies { world.nodes[copy.node].disk.restore(copy.disk) } },
            at: managed.restoringUntil)
    }

    /// Stops the replica for good, as `Node` does.
    mutating func stopOutdatedCopy(_ node: Int) throws {
        guard managed.restored.contains(node) else {
            try violate("\(nodes[node].name) lacks entries that its leader counts as acknowledged")
        }
        note(node, "is an outdated copy")
        managed.outdated.insert(node)
        report.outdatedCopies += 1
        try crash(node, powerFails: false)
    }
}
