internal import FlotillaPlacement
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

/// The scenario `growth`: one host becomes several with unequal disks, changes its settings and addresses, and shrinks.
extension World {
    private enum GrowthStep {
        case addHosts(Int)
        case setReplicas(Int)
        case setGroups(Int?)
        case changeAddresses
        case removeHosts(keeping: Int)
    }

    /// The operator waits this long for placement before the next step.
    private static let stepTimeout: UInt64 = 7_000

    /// A lost disk could then be a group's only one.
    var returnsToOneReplica: Bool { options.grows && options.seed % 4 == 3 }
    private var usesFiveReplicas: Bool { options.seed % 4 == 2 }

    mutating func startGrowth() {
        managed.registry.settings.replicas = 1
        drawShardSizes()
        giveDisk(to: managed.machines[0], holdingAll: true)
        var steps: [GrowthStep] = [
            .addHosts(2), .setReplicas(3), .addHosts(usesFiveReplicas ? 2 : Int(pick([1, 2, 3]))),
        ]
        if usesFiveReplicas { steps += [.setReplicas(5), .setReplicas(3)] }
        if options.seed % 4 == 1 { steps.append(.removeHosts(keeping: 3)) }
        if returnsToOneReplica { steps += [.setReplicas(1), .removeHosts(keeping: 1)] }
        if options.seed % 16 >= 4, initialVersion.supports(.groupMinimum) {
            let position = Int.random(in: 0...steps.count, using: &random)
            steps.insert(.setGroups(Int(pick([2, 4, 7]))), at: position)
            if chance(40) {
                steps.insert(.setGroups(nil), at: Int.random(in: position + 1...steps.count, using: &random))
            }
        }
        if chance(50) { steps.insert(.changeAddresses, at: Int.random(in: 0...steps.count, using: &random)) }
        queue.schedule(.hosts { [steps] in try $0.grow(steps[...], by: 0) }, at: 1_000)
        queue.schedule(.hosts { try $0.interruptHost() }, at: 3_000)
    }

    private mutating func grow(_ steps: ArraySlice<GrowthStep>, by deadline: UInt64) throws {
        managed.hasStepsLeft = !steps.isEmpty
        guard let step = steps.first, !isEnding else { return }
        let isServing = maps.last?.groups.values.contains(where: \.hasReported) == true
        let isRegistered = managed.machines.allSatisfy { $0.isDestroyed || $0.registry?[host: $0.report.id] != nil }
        guard isServing, isRegistered, managed.changes.isEmpty, now >= deadline || managed.activities.isEmpty else {
            return queue.schedule(.hosts { try $0.grow(steps, by: deadline) }, at: now + 300)
        }
        note(nil, "operator: \(step)")
        switch step {
        case .addHosts(let count):
            for number in managed.machines.count..<managed.machines.count + count {
                let machine = addHost(zone: "z\(options.seed % 3 == 0 ? number % 3 : 0)")
                giveDisk(to: machine, holdingAll: number < 3 || usesFiveReplicas)
            }
        case .setReplicas(let count):
            managed.changes.append(.configure(replicas: count, replaceAfterSeconds: nil, mayLower: true))
        case .setGroups(let count): managed.changes.append(.setGroups(minimum: count))
        case .changeAddresses: try changeAddresses()
        case .removeHosts(let kept):
            let first = managed.machines[0].report.id
            managed.changes += [.drain(host: first), .undrain(host: first)]
            managed.changes += managed.machines.dropFirst(kept).map { .remove(host: $0.report.id) }
        }
        queue.schedule(.hosts { [now] in try $0.grow(steps.dropFirst(), by: now + Self.stepTimeout) }, at: now + 1_500)
    }

    private mutating func interruptHost() throws {
        guard !isHealed, faults < options.faultsMax else { return }
        queue.schedule(.hosts { try $0.interruptHost() }, at: now + 2_000 + delay(8_000))
        guard let machine = managed.machines.filter({ !$0.isDestroyed }).randomElement(using: &random) else { return }
        try cutPower(of: machine, for: delay(3_000))
    }

    // MARK: - Addresses

    /// All hosts restart with the same `--moved`, and some or all of them at new addresses.
    private mutating func changeAddresses() throws {
        let machines = managed.machines.filter { !$0.isDestroyed }
        let moving = machines.shuffled(using: &random).prefix(Int(pick([1, 2, 9])))
        managed.moved = try AddressChanges(moving.map { "\($0.report.address)=new-\($0.report.id):2000" })
        for machine in machines { try cutPower(of: machine, for: delay(1_000)) }
        for machine in moving {
            (machine.report.movedFrom, machine.report.address) = (
                machine.report.address, "new-\(machine.report.id):2000"
            )
            report.hostsMoved += 1
        }
    }

    /// Where `node` sends its messages for a member, as in `Node.address(of:)`.
    func reaches(_ peer: Int, from node: Int) -> Bool {
        guard options.grows else { return true }
        let (sender, receiver) = (nodes[node], nodes[peer])
        let place = sender.shell?.driver.core.membership[receiver.id].map(sender.address(of:))
        guard place ?? receiver.address == receiver.address else { return false }
        receiver.heardAt[sender.id] = sender.address
        return true
    }
}

extension WorldNode {
    func address(of member: Member) -> String {
        core?.place(
            of: member.id, known: member.address, heardAt: heardAt[member.id],
            isMissed: heardAt[member.id] == nil && shell?.driver.core.leader == nil) ?? member.address
    }
}
