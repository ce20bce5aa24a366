import FlotillaDataModel
import FlotillaPipeline
import FlotillaSharding
import Keyspace
import Testing

@Suite struct KeyspaceNotificationTests {
    private let feed: KeyspaceFeed
    private let group: MachineBench<GroupMachine>

    init() throws {
        let feed = KeyspaceFeed()
        feed.flags = try #require(NotificationFlags(letters: "EAn".utf8))
        self.feed = feed
        group = try MachineBench { GroupMachine(historyObserver: nil, feed: feed) }
        try group.run(.adopt(ShardEpoch(shard: 0, epoch: 1), shardCount: 1))
    }

    private func names() -> [String] { feed.take(leading: 1).map { $0.event.name } }

    private func run(_ actions: KeyAction...) throws {
        let transaction = Transaction(actions.map { KeyStep(bytes("k"), $0).command }, isAllOrNothing: true)
        try group.run(.execute(CommandBatch(transaction, rest: []), nil))
    }

    @Test func flagsAreNormalized() {
        #expect(NotificationFlags(letters: "EKdtexzhsl$g".utf8)?.description == "AKE")
        #expect(NotificationFlags(letters: "Exx".utf8)?.description == "xE")
        #expect(NotificationFlags(letters: "A".utf8)?.effective.isEmpty == true)
        #expect(NotificationFlags(letters: "a".utf8) == nil)
    }

    @Test(arguments: [ClusterVersion.v3, .v4]) func onlyVersion4StoresTheSetting(version: ClusterVersion) throws {
        let controller = try MachineBench.controller(shards: 1)
        try controller.run(.activateVersion(VersionActivation(version, prepared: activationOfVersion3.prepared)))
        try controller.run(.setNotifications(feed.flags))
        try controller.restart()
        #expect(controller.map.notifications == (version == .v4 ? feed.flags : []))
    }

    @Test func retriesAbortsAndFlushesAreSilent() throws {
        let stamp = TestSession(1, end: group.now + 10_000).stamp(1)
        for _ in 0..<2 { _ = try group.write("k", .put(value: [1]), stamp) }
        try run(.append([1]), .set(value: [], if: .absent))
        try group.run(.clear(0, after: []))
        #expect(names() == ["new", "set"])
    }

    @Test(arguments: 0..<3) func aKeyExpiresOnce(path: Int) throws {
        try run(.set(value: [1], .lasts(10)))
        #expect(names() == ["new", "set", "expire"])
        group.now += 1_000
        if path == 1 { _ = try group.write("k", .put(value: [1])) }
        if path == 2 { try run(.set(value: [1], if: .absent)) }
        try group.run(.passTime)
        #expect(names() == (path == 0 ? ["expired"] : ["expired", "new", "set"]))
    }

    @Test(arguments: [false, true]) func followersAndLaterLeadersPublishNothing(isLeader: Bool) throws {
        try run(.append([1]))
        #expect(feed.take(leading: isLeader ? 2 : nil).isEmpty)
    }
}
