internal import Engines
internal import FlotillaPipeline
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Write admission on disks that are full or nearly full.
extension World {
    /// Does the work of `Node.watchSpace`. Reports are delayed, lost and reordered like other messages.
    mutating func measureSpace(of node: Int) throws {
        after(100, on: node) { try $0.measureSpace(of: node) }
        guard let host = nodes[node].frontEnd?.group, let core = nodes[node].shell?.driver.core,
            let snapshot = try? host.snapshot()
        else { return }
        defer { snapshot.close() }
        guard var expanded = try? GroupReader(host.layout, in: snapshot).expandedBytes() else { return }
        if !isCalm, chance(1) { host.lowSpaceUntil = now + delay(1_000) }
        let free = nodes[node].fullUntil > now ? Int(pick([0, 40 << 20])) : 1 << 40
        var report = host.gauge.report(SpaceGauge.Sample(freeBytes: free), applied: core.applied)
        if now < host.lowSpaceUntil {
            // Simulated values are far smaller than the gauge's smallest budget.
            report = SpaceReport(report.level, budgetBytes: Int(pick([400, 1_000, 4_000])), applied: core.applied)
            // As if a large copy had spent the allowance since the measurement.
            if chance(50) { expanded -= report.budgetBytes }
        }
        nodes[node].shell?.driver.limitLog(toBytes: host.gauge.retainedLogBytes)
        let id = nodes[node].id
        host.space.withLedger {
            $0.mark(commit: core.commit, released: $0.released, expanded: expanded, voters: core.membership.voters)
            $0.record(report, of: id, now: now)
        }
        for peer in groups[nodes[node].group].nodes where peer != node {
            guard let arrival = arrivals(from: node, to: peer).0 else { continue }
            after(arrival - now, on: peer) { [report] world in
                world.nodes[peer].frontEnd?.group?.space.withLedger { $0.record(report, of: id, now: world.now) }
            }
        }
    }

    mutating func checkAllowance(of entry: Entry, _ reply: GroupReply, on node: Int) throws {
        var allowance: WriteAllowance?
        _ = try GroupCommand(encoded: entry.payload, allowance: &allowance)
        if allowance != nil, try !activeVersion(node).supports(.writeAllowances) {
            try violate("entry \(entry.index) has an allowance before its group's cluster version supports it")
        }
        if case .refused(.noSpace) = reply { report.redis[.overAllowance] += 1 }
    }
}
