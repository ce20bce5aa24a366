import FlotillaPlacement
import Testing

/// Three hosts follow a schedule in steps of one second.
private struct BackupSimulation {
    struct Host {
        let id: HostID
        var registry: HostRegistry
        var timer: BackupTimer
        var uptime: UInt64 = 0
        var clock: UInt64 = 1 << 40
        var job: (number: UInt64, secondsLeft: UInt64)?
        var downSeconds: UInt64 = 0
        var isolatedSeconds: UInt64 = 0
    }

    struct File: Hashable {
        let disk: String
        let number: UInt64
    }

    static let interval: UInt64 = 100

    let isShared: Bool
    var seed: UInt64
    var registry: HostRegistry
    var hosts: [Host]
    var hasFaults: Bool = true
    /// Whether each stored backup is complete.
    var files: [File: Bool] = [:]
    var sent: [BackupChange] = []
    var verified: Set<UInt64> = []

    init(seed: UInt64, isShared: Bool) throws {
        let registry = try HostRegistry.withBackups(every: Self.interval)
        (self.seed, self.isShared, self.registry) = (seed, isShared, registry)
        hosts = registry.hosts.map { Host(id: $0.id, registry: registry, timer: BackupTimer(host: $0.id)) }
    }

    /// Returns the number of new verified backups.
    mutating func run(seconds: UInt64) throws -> Int {
        let before = verified.count
        for _ in 0..<seconds {
            for index in hosts.indices {
                var host = hosts[index]
                try step(&host)
                hosts[index] = host
            }
            if fault(oneIn: 10), !sent.isEmpty { try registry.commit(sent[Int(random(UInt64(sent.count)))]) }
            let kept = registry.backup?.backups ?? []
            verified.formUnion(kept.map(\.number))
            guard kept.count == min(3, verified.count), kept.allSatisfy({ files[file($0.number, $0.host)] == true })
            else {
                Issue.record("a backup was lost: \(kept), \(files)")
                break
            }
        }
        return verified.count - before
    }

    private mutating func step(_ host: inout Host) throws {
        host.clock = random(200) == 0 ? random(1 << 41) : host.clock + 1_000
        if fault(oneIn: 300) {
            host = Host(id: host.id, registry: host.registry, timer: .init(host: host.id), clock: host.clock)
            host.downSeconds = random(150)
        }
        if fault(oneIn: 300) { host.isolatedSeconds = random(150) }
        guard host.downSeconds == 0 else { return host.downSeconds -= 1 }
        host.uptime += 1_000
        if host.isolatedSeconds > 0 { host.isolatedSeconds -= 1 } else { host.registry = registry }
        if host.job != nil { return try work(&host) }
        switch host.timer.next(in: host.registry, uptime: host.uptime, now: host.clock) {
        case .request(let change):
            guard try send(change, &host), case .claim = change, let run = registry.backup?.running else { return }
            if run.host == host.id { host.job = (run.number, random(50)) }
        case .delete(let run):
            if fault(oneIn: 5) { return }
            let existed = files.removeValue(forKey: file(run.number, host.id)) != nil
            try send(.deleted(number: run.number, host: host.id, existed: existed), &host)
        case .readBack: Issue.record("the retention has not changed")
        case nil: break
        }
    }

    private mutating func work(_ host: inout Host) throws {
        guard let (number, secondsLeft) = host.job, let schedule = host.registry.backup else { return }
        files[file(number, host.id)] = secondsLeft == 0
        host.job = nil
        guard schedule.running?.number == number else { return }
        if secondsLeft == 0 {
            try send(.finish(number: number, bytes: 1, milliseconds: 0), &host)
        } else if fault(oneIn: 100) {
            try send(.fail(number: number, reason: "disk full"), &host)
        } else {
            host.job = (number, secondsLeft - 1)
            if host.uptime % BackupTimer.renewInterval == 0 { try send(.renew(sequence: schedule.sequence), &host) }
        }
    }

    /// Returns whether a response arrived. Any request may be delivered later, or again.
    @discardableResult
    private mutating func send(_ change: BackupChange, _ host: inout Host) throws -> Bool {
        sent = sent.suffix(20) + [change]
        if host.isolatedSeconds > 0 || fault(oneIn: 10) { return false }
        try registry.commit(change)
        if fault(oneIn: 10) { return false }
        host.registry = registry
        return true
    }

    private func file(_ number: UInt64, _ host: HostID) -> File { File(disk: isShared ? "" : host, number: number) }
    private mutating func fault(oneIn count: UInt64) -> Bool { hasFaults && random(count) == 0 }

    private mutating func random(_ bound: UInt64) -> UInt64 {
        seed = seed &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return seed.multipliedFullWidth(by: bound).high
    }
}

struct BackupSimulationTests {
    @Test(arguments: 0..<12 as Range<UInt64>, [false, true])
    func backupsSurviveCrashesPartitionsAndClockJumps(seed: UInt64, isShared: Bool) throws {
        var simulation = try BackupSimulation(seed: seed, isShared: isShared)
        #expect(try simulation.run(seconds: 2_000) > 0)
        simulation.hasFaults = false
        _ = try simulation.run(seconds: 400)
        // The clocks still jump.
        #expect(try (4...7).contains(simulation.run(seconds: 6 * BackupSimulation.interval)))
        let makers = Set(try #require(simulation.registry.backup).backups.map(\.host))
        #expect(makers.count == 1)

        let maker = try #require(simulation.hosts.firstIndex { makers.contains($0.id) })
        simulation.hosts[maker].downSeconds = 400
        #expect(try simulation.run(seconds: 400) >= 2)
        try simulation.registry.commit(.pause)
        _ = try simulation.run(seconds: 100)
        #expect(simulation.files.count == 3 && simulation.registry.backup?.obsolete == [])
    }
}
