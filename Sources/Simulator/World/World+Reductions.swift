extension World: SimulatedRun {}
extension World.Report: RunReport {}

/// Fewer clients, groups, faults and actions of people, and a shorter time with faults.
extension World.Options: RunOptions {
    private static var counts: [(name: String, path: WritableKeyPath<Self, Int>)] {
        [("clients", \.clientsMax), ("groups", \.groupsMax), ("faults", \.faultsMax), ("actions", \.actionsMax)]
    }
    /// What a seed draws at most of each; from there on it is made smaller.
    private static let most = ["clients": 8, "groups": 4, "faults": 64, "actions": 64]

    public var reductions: [Reduction] {
        let counts = Self.counts.compactMap { name, path in
            self[keyPath: path] == .max ? nil : Reduction(name, self[keyPath: path])
        }
        return counts + (faultyTime == Self(seed: seed).faultyTime ? [] : [Reduction("faulty-time", [faultyTime])])
    }

    public mutating func reduce(_ reduction: Reduction) -> Bool {
        guard let count = reduction.count else { return false }
        if reduction.name == "faulty-time" {
            faultyTime = UInt64(count)
            return true
        }
        guard let path = Self.counts.first(where: { $0.name == reduction.name })?.path else { return false }
        self[keyPath: path] = count
        return true
    }

    public func smaller(after report: some RunReport) -> [Self] {
        var candidates: [Reduction] = []
        for (name, path) in Self.counts {
            let present = min(self[keyPath: path], Self.most[name] ?? 0)
            // A cluster without clients or groups finds nothing.
            let least = name == "clients" || name == "groups" ? 1 : 0
            for count in [least, present / 4, present / 2, present - 1]
            where count >= least && count < self[keyPath: path] && count < present {
                candidates.append(Reduction(name, count))
            }
        }
        let times = shorterTimes(than: faultyTime, foundAt: report.virtualTime).map { Reduction("faulty-time", [$0]) }
        return reduced(by: times + candidates)
    }

    public mutating func use(scenario: String) -> Bool {
        if scenario == "upgrade" {
            upgrades = true
            // The last nodes restart after the faults have ended.
            healingTime = 12_000
            return true
        }
        if scenario == "redis" || scenario == "collections" {
            usesRedis = true
            healingTime = 12_000
            return true
        }
        if scenario == "bulk-deletes" {
            (usesRedis, deletesInBulk, healingTime) = (true, true, 20_000)
            return true
        }
        if scenario == "paused-gateway" {
            (usesRedis, pausesOften, faultyTime, healingTime) = (true, true, 30_000, 12_000)
            return true
        }
        if scenario == "watch" {
            // The runs without Redis clients have flushes, forced commands and lost groups.
            (watches, usesRedis, healingTime) = (true, seed % 2 == 0, 20_000)
            return true
        }
        if scenario == "backup" {
            takesCuts = true
            if seed % 2 == 0 { (hosts, faultyTime, healingTime) = (4 + Int(seed / 2 % 3), 25_000, 30_000) }
            return true
        }
        if scenario == "archived-log" {
            (archivesLog, upgrades, healingTime) = (true, seed % 6 == 1, 16_000)
            if seed % 3 == 0 { (hosts, faultyTime, healingTime) = (4 + Int(seed / 3 % 3), 25_000, 30_000) }
            return true
        }
        if scenario == "growth" {
            (hosts, grows, faultyTime, healingTime) = (1, true, 30_000, 55_000)
            return true
        }
        if scenario == "fault-pairs" {
            faultPair = PairedFault.pair(for: seed)
            // Raft does not tolerate an old disk copy, so the checkers can follow only a fork that the scenario controls.
            let forks = faultPair.contains(.oldDiskCopy)
            hosts = forks ? 3 : 3 + Int(seed / 15 % 3)
            (faultyTime, healingTime) = (forks || seed / 15 % 2 == 0 ? 1_000 : 15_000, 45_000)
            return true
        }
        if scenario == "host-recovery" {
            (hosts, recoversHost, faultyTime, healingTime) = (3, true, 30_000, 40_000)
            return true
        }
        if ["hosts", "many-hosts", "rolling-wipe", "stalled-voter"].contains(scenario) {
            hosts = scenario == "many-hosts" ? 100 : 3 + Int(seed % 4)
            stallsVoter = scenario == "stalled-voter"
            wipesReadyHosts = scenario == "rolling-wipe"
            (faultyTime, healingTime) = (40_000, 30_000)
            return true
        }
        guard let known = World.Scenario(rawValue: scenario) else { return false }
        use(known)
        return true
    }

    mutating func use(_ scenario: World.Scenario) {
        self.scenario = scenario
        // What is asked for is much, and its histories are long.
        faultyTime = 7_000
    }

    public mutating func use(_ disks: RealDisks) -> Bool {
        self.disks = disks
        return true
    }
}
