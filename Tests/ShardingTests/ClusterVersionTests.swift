import Engines
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

@Suite struct ClusterVersionTests {
    private let member = Incarnation(high: 1, low: 1)

    private func version(_ bench: MachineBench<some StateMachine>) throws -> ClusterVersion {
        try ClusterVersion(of: SnapshotHeader.read(bench.layout, in: bench.engine.snapshot()).header)
    }

    @Test func activationNeedsEveryMemberAndNeverGoesBack() throws {
        let bench = try MachineBench.group()
        try bench.run(.activateVersion(VersionActivation(.v3, prepared: [Incarnation(high: 2, low: 2)])))
        #expect(try version(bench) == .v2)
        try bench.run(.activateVersion(VersionActivation(.v3, prepared: [member])))
        try bench.run(.activateVersion(VersionActivation(.v2, prepared: [member])))
        try bench.restart()
        #expect(try version(bench) == .v3)
    }

    /// Release 70b7754 skips the entry without expiring the hold.
    @Test func aRefusedActivationChangesNoControllerRow() throws {
        let bench = try MachineBench.controller()
        try bench.run(.hold(id: Array(repeating: 1, count: 16), holder: "backup", lasts: 10))
        let before = try SnapshotHeader.read(bench.layout, in: bench.engine.snapshot()).header.stateRows
        bench.now += 1_000
        try bench.run(.activateVersion(VersionActivation(.v3, prepared: [])), id: [1])
        #expect(try SnapshotHeader.read(bench.layout, in: bench.engine.snapshot()).header.stateRows == before)
    }

    @Test func aGroupStopsBeforeAnUnsupportedEntry() throws {
        let future = VersionActivation(ClusterVersion(rawValue: 99), prepared: [member])
        let unknownStep: [UInt8] = [20, 17, 0, 0, 0, 1, 1, 107, 99]
        for payload in [[], [99], [1, 1, 2, 2], unknownStep, GroupCommand.activateVersion(future).encoded] {
            let bench = try MachineBench.group()
            let puts = ["before", "after"].map { GroupCommand.write(key: bytes($0), .put(value: [49]), nil).proposal }
            #expect(try bench.apply([puts[0], payload, puts[1]]) == [.key(.put)])
            #expect(try bench.get("before") == "1" && bench.get("after") == nil)
        }
    }

    @Test(arguments: [[], [0], [0, 99], [0, 4, 1]] as [[UInt8]])
    func theControllerStopsBeforeAnUnsupportedEntry(payload: [UInt8]) throws {
        let bench = try MachineBench.controller()
        let before = bench.storage.applied
        #expect(try bench.apply([payload, ControllerCommand.join([1: ["a:1"]]).encoded(requestID: [])]) == [])
        #expect(bench.storage.applied == before && bench.map.groups.isEmpty)
    }

    @Test func anUnknownMembershipChangeStopsTheReplica() throws {
        let bench = try MachineBench.group()
        var storage = bench.storage
        var request = WriteRequest(serial: 1)
        let index = storage.applied.position.index + 1
        request.commands = [.init(entry: Entry(index: index, term: 1, kind: .membership, stamp: 0, payload: [99]))]
        var batch = StorageBatch(view: try bench.engine.snapshot()) { FamilyID(99) }
        #expect(try storage.execute(request, in: &batch).completion.waitsFor == ApplyContext.unsupportedEntry)
        #expect(storage.applied == bench.storage.applied)
    }

    @Test func aMigrationToAnOlderGroupIsRefusedUnlessTheShardIsFrozen() throws {
        let serving = ShardRecord(state: .serving, epoch: 1)
        let error = #expect(throws: KvError.self) {
            try VersionGate.checkMigration(of: serving, source: .v3, to: 2, target: .v2)
        }
        #expect(error?.message.hasSuffix("`flotilla upgrade finalize`") == true)
        try VersionGate.checkMigration(of: serving, source: .v2, to: 2, target: .v3)
        let frozen = ShardRecord(state: .frozen(to: 2, epoch: 2), epoch: 1)
        try VersionGate.checkMigration(of: frozen, source: .v3, to: 2, target: .v2)
    }

    @Test(arguments: ClusterFeature.allCases)
    func aFeatureIsRefusedOnlyBeforeItsVersion(feature: ClusterFeature) throws {
        let earlier = ClusterVersion(rawValue: feature.version.rawValue - 1)
        #expect(!earlier.supports(feature) && feature.version.supports(feature))
        let error = #expect(throws: KvError.self) { try VersionGate.checkFeature(feature, active: earlier) }
        #expect(error?.message.hasSuffix("`flotilla upgrade finalize`") == true)
        try VersionGate.checkFeature(feature, active: feature.version)
        try VersionGate.checkFeature(feature, active: .newest)
    }

    @Test func eachVersionHasItsOwnDirectoryFormat() {
        let versions: [ClusterVersion] = [.v2, .v3, .v4, .v5, .v6]
        #expect(versions.map(\.directoryFormat) == [4, 5, 6, 7, 8])
        #expect([4, 5, 6, 7, 8].map { ClusterVersion(directoryFormat: $0) } == versions)
        #expect(ClusterVersion(directoryFormat: DirectoryIdentity.formatNewest) == .newest)
    }

    @Test(arguments: [ClusterVersion.v3, .v4, .v5, .v6])
    func onlyTheFirstActivationStartsShardClocks(first: ClusterVersion) throws {
        let bench = try MachineBench.group(shards: 1, adopting: [])
        try bench.run(bench.arrival(epoch: 2, sourceTime: bench.now + 60_000))
        #expect(bench.storage.machine.shards[0]?.timeShift != 0)
        try bench.run(.activateVersion(VersionActivation(first, prepared: [member])))
        let converted = try #require(bench.storage.machine.shards[0])
        #expect(converted.timeShift == 0)
        bench.now += 1_000
        try bench.run(.activateVersion(VersionActivation(.v6, prepared: [member])))
        #expect(try version(bench) == .v6)
        #expect(bench.storage.machine.shards[0] == converted)
    }

    @Test(arguments: [ClusterVersion.v2, .v3, .v4, .v5])
    func finalizationResumesFromAnyState(start: ClusterVersion) {
        func node(_ gid: GroupID, active: ClusterVersion? = nil, prepared: ClusterVersion = .newest)
            -> UpgradeSurvey.Node
        {
            .init(
                gid: gid, address: "n",
                versions: .init(build: "", supported: .v2 ... .newest, active: active ?? start, prepared: prepared))
        }
        let old = UpgradeSurvey.Node(gid: 1, address: "old", versions: .init(legacy: start))
        let down = UpgradeSurvey.Node(gid: 1, address: "down", versions: nil)
        #expect(UpgradeSurvey([node(0, prepared: start), old, down]).next == .blocked([old, down]))
        #expect(UpgradeSurvey([node(0), node(1, prepared: start)]).next == .prepare([node(1, prepared: start)]))
        #expect(UpgradeSurvey([node(0), node(1)]).next == .activate)
        #expect(UpgradeSurvey([node(0, active: .newest), node(1)]).next == .wait([node(1)]))
        #expect(UpgradeSurvey([node(0, active: .newest), down]).next == .blocked([down]))
        #expect(UpgradeSurvey([node(0, active: .newest), node(1, active: .newest), down]).next == .done)
    }
}
