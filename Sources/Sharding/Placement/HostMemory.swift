package import Keyspace

/// Divides a host's cache and memory budget among its gateway and its replicas. Sizes are in MiB.
///
/// The shares add up to the limits unless a limit is below the sum of the minimum shares.
package struct HostMemory: Sendable, Equatable {
    package struct Share: Sendable, Equatable {
        package let cache: Int
        package let budget: Int
        /// The replicas that divide the host's cores and disk headroom.
        package let neighbors: Int
    }

    /// A controller stores little. Its share is set aside on every host, so that moving it restarts no other replica.
    private static let controllerCache: Int = 32
    private static let controllerBudgets: ClosedRange<Int> = 32...256
    private static let controllerNeighbors: Int = 16
    private static let cacheMin: Int = 32
    /// The quarter for peers must hold the largest message.
    private static let budgetMin: Int = 96
    private static let gatewayBudgetMin: Int = 256

    private let cache: Int
    private let budget: Int

    package init(cache: Int, budget: Int) { (self.cache, self.budget) = (cache, budget) }

    package var gatewayBudget: Int { max(budget / 2 - controllerBudget, Self.gatewayBudgetMin) }
    private var controllerBudget: Int {
        min(max(budget / 16, Self.controllerBudgets.lowerBound), Self.controllerBudgets.upperBound)
    }

    package func share(of gid: GroupID, on host: HostID?, in registry: HostRegistry) -> Share {
        guard gid != .controller else {
            return Share(cache: Self.controllerCache, budget: controllerBudget, neighbors: Self.controllerNeighbors)
        }
        let groups = registry.groups.filter { $0.gid != .controller && !$0.addresses.isEmpty }
        var weights = groups.filter { $0.gid == gid || $0.staying.contains { $0.host == host } }.map(\.weight)
        // The host expects more of the new groups, so that it need not restart its first replicas.
        let expected = groups.allSatisfy(\.isJoined) ? 1 : min(registry.settings.replicas, groups.count)
        let own = registry[group: gid]?.weight ?? 0
        weights += Array(repeating: own == 0 ? 0 : ManagedGroup.averageShare, count: max(0, expected - weights.count))
        func part(of total: Int, atLeast least: Int) -> Int {
            let divided = max(0, total - least * weights.count)
            return least + divided * own / max(1, weights.reduce(0, +))
        }
        return Share(
            cache: part(of: cache - Self.controllerCache, atLeast: Self.cacheMin),
            budget: part(of: budget - gatewayBudget - controllerBudget, atLeast: Self.budgetMin),
            neighbors: weights.count { $0 > 0 } + (own == 0 ? 1 : 0))
    }
}

extension ManagedGroup {
    static let averageShare: Int = 100

    fileprivate var weight: Int { dataShare ?? Self.averageShare }
}

extension HostRegistry {
    /// Less data fits in the smallest cache.
    private static let sharedBytesMin: Double = 32 * 1_048_576

    /// Changes only the shares that are off by more than half, because each change restarts replicas.
    mutating func updateDataShares(_ bytes: [GroupID: Double]) {
        let serving = groups.filter { $0.gid != .controller && $0.isJoined && !$0.addresses.isEmpty }
        let total = serving.reduce(0) { $0 + bytes[$1.gid, default: 0] }
        guard total >= 2 * Self.sharedBytesMin else { return }
        for group in serving {
            let (own, old) = (bytes[group.gid, default: 0], group.weight)
            let exact = Int(own / total * Double(serving.count * ManagedGroup.averageShare))
            let isEmpty = own < Self.sharedBytesMin && 10 * exact < ManagedGroup.averageShare
            let new = isEmpty ? 0 : max(1, exact)
            let isOff = 2 * max(old, new) > 3 * min(old, new) + ManagedGroup.averageShare / 5
            let crossesZero = old == 0 ? own >= 2 * Self.sharedBytesMin : isEmpty && own < Self.sharedBytesMin / 8
            guard old > 0 || own >= Self.sharedBytesMin else { continue }
            if isOff || crossesZero { self[group: group.gid]?.dataShare = new }
        }
    }
}
