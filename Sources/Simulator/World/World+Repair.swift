internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// Background checks and repairs, as `ConsistencyMonitor` and `ShardRepairer` run them.
extension World {
    private static let pollInterval: UInt64 = 250

    mutating func monitorConsistency(on node: Int) {
        guard options.plant == nil, !isEnding else { return }
        after(Self.pollInterval, on: node) { world in
            world.monitorConsistency(on: node)
            guard let shell = world.nodes[node].shell, try world.comparesReplicas(node) else { return }
            guard world.options.scenario == nil else { return try world.verifySnapshot(of: shell, on: node) }
            try world.injectSilentDamage(on: node)
            try world.injectUnreadableRows(on: node)
            let marks: ReplicaMarks = try world.marks(node)
            try world.checkContainment(on: node, marks)
            if marks.unverifiedAt != nil { try world.holdLogs(for: node) }
            if !world.nodes[node].desks.consistency.isRepairing { try world.startRepair(marks, shell, on: node) }
            let isTrusted: Bool = world.operatorTrusts(node)
            let isDue: Bool = shell.driver.core.isLeader && world.chance(world.isHealed ? 60 : 10)
            let hasDoubt = marks.unverifiedAt != nil || (world.hasDispute(node) && world.chance(20))
            guard isDue || isTrusted || hasDoubt, !world.nodes[node].desks.consistency.isChecking
            else {
                return
            }
            if isTrusted { try world.discardStaged([ReplicaMarks.unverifiedName], on: node) }
            let bytes: Int = world.isHealed || world.chance(70) ? .max : 4_096
            try world.advance(
                ConsistencyPass(on: shell.driver.id, trustsOwnCopy: isTrusted, rangeBytes: bytes), on: node)
        }
    }

    /// Scenarios inject no damage and run no periodic checks, but their replicas can receive unverified snapshots.
    private mutating func verifySnapshot(of shell: ReplicaShell, on node: Int) throws {
        guard try marks(node).unverifiedAt != nil else { return }
        try holdLogs(for: node)
        guard !nodes[node].desks.consistency.isChecking else { return }
        try advance(ConsistencyPass(on: shell.driver.id, rangeBytes: .max), on: node)
    }

    private mutating func startRepair(_ marks: ReplicaMarks, _ shell: ReplicaShell, on node: Int) throws {
        try discardStaged(marks.repairRows, on: node)
        guard let (scope, mark) = marks.quarantined.min(by: { $0.key < $1.key }), !isEnding else { return }
        guard !shell.driver.core.isLeader else { return post(.handOver, to: node) }
        if shell.driver.waitsFor == SnapshotRepair.waitName { return try repairBySnapshot(marks, shell, on: node) }
        let donors: [Member] = shell.driver.core.membership.members.filter {
            $0.id != shell.driver.id && $0.id == mark.trusted ?? $0.id && $0.standing == .voter
        }
        guard let donor = donors.randomElement(using: &random) else { return }
        func finish(_ world: inout World) throws {
            world.nodes[node].desks.consistency.isRepairing = false
            try world.discardStaged(world.marks(node).repairRows, on: node)
            if try world.marks(node).quarantined[scope] == nil { world.report.repairs += 1 }
        }
        var order: RepairOrder = RepairOrder(checkpointID: takeNumber(), scope: scope)
        note(node, "starts to repair \(scope) from n\(donor.id)")
        nodes[node].desks.consistency.isRepairing = true
        try stage(RepairOrder.name, order.row, on: node)
        try checkpoint(repair: order.checkpointID, on: node) { world, index in
            guard let index else { return try finish(&world) }
            let wanted: RepairRequest = RepairRequest(
                scope: scope, index: index, receiver: shell.driver.id, isTrusted: mark.trusted != nil)
            try world.request(.export(wanted), of: donor, by: node) { world, result in
                guard case .success(.snapshot(let header, let contents, _)) = result else { return try finish(&world) }
                for (name, family) in zip(header.families, try shell.load(header, contents).families) {
                    try world.stage(RepairOrder.stagedName(of: name), StagedFamily(family: family, note: []), on: node)
                }
                order.replacement = header
                try world.stage(RepairOrder.name, order.row, on: node)
                try world.waitUntilApplied(index, on: node) { world, _ in try finish(&world) }
            }
        }
    }

    mutating func install(_ header: SnapshotHeader, _ contents: [[FamilyRow]], isUnverified: Bool, on node: Int) throws
    {
        guard let shell = nodes[node].shell else { return }
        if isUnverified {
            try stage(
                ReplicaMarks.unverifiedName, ReplicaMarks.unverifiedRow(at: header.applied.position.index), on: node)
            try holdLogs(for: node)
        }
        post(.install(try shell.load(header, trackDamage(in: contents, arrivingAt: node))), to: node)
    }

    private mutating func holdLogs(for node: Int) throws {
        for member in nodes[node].shell?.driver.core.membership.members ?? [] {
            try request(.holdLog, of: member, by: node) { _, _ in }
        }
    }

    mutating func stage(_ name: String, _ row: StagedFamily, on node: Int) throws {
        guard let shell = nodes[node].shell else { return }
        note(node, "stages \(name)")
        var batch: WriteBatch = WriteBatch()
        shell.layout.putStaged(name, row, in: &batch)
        try shell.engine.write(batch, durability: .synced)
        nodes[node].stagedAt = now
        if name != ReplicaMarks.unverifiedName { post(.staged, to: node) }
    }

    mutating func discardStaged(_ names: [String], on node: Int) throws {
        guard let shell = nodes[node].shell, !names.isEmpty else { return }
        note(node, "discards \(names)")
        let view: any ReadSnapshot = try nodes[node].disk.observed()
        defer { view.close() }
        let families: [FamilyID] = try names.compactMap { try shell.layout.staged($0, in: view)?.family }
        var batch: WriteBatch = WriteBatch()
        for name in names { shell.layout.deleteStaged(name, in: &batch) }
        try shell.engine.write(batch, durability: .synced)
        for family in families { try shell.engine.dropFamily(family) }
        post(.staged, to: node)
    }
}
