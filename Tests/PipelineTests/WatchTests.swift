import FlotillaAuth
import FlotillaPipeline
import FlotillaSharding
import FlotillaTestTraits
import Keyspace
import Testing

/// A watch on a `TestNode`. Like a stream, it asks for updates only after it has been woken.
private final class TestWatch: @unchecked Sendable {
    let (node, hub): (TestNode, WatchHub)
    private(set) var updates: [WatchUpdate] = []
    private var watcher: Watcher?
    private var isAwake = false

    init(_ node: TestNode, _ hub: WatchHub, _ target: WatchTarget, _ start: Watcher.Start, as user: Principal) {
        (self.node, self.hub) = (node, hub)
        watcher = Watcher(target, from: start, for: Caller(user, origin: .unknown)) { [weak self] in
            self?.isAwake = true
        }
        watcher.map(hub.open)
    }

    var token: WatchToken { get throws { try #require(updates.last).token } }

    func close() { watcher.map(hub.close) }

    @discardableResult func read(updates limit: Int = 1_000) throws -> [String] {
        let first = updates.count
        try node.settle()
        while let watcher, updates.count - first < limit, exchange(&isAwake, with: false) {
            if let update = try hub.next(for: watcher) {
                updates.append(update)
                isAwake = true
            }
            try node.settle()
        }
        return updates[first...].flatMap(\.events).map {
            "\($0.isInitial ? "has" : $0.kind.rawValue) "
                + String(decoding: $0.key + ($0.value.isEmpty ? [] : [61]) + $0.value, as: UTF8.self)
        }
    }

    func error() throws -> KvError? {
        do { try read() } catch WatchFailure.error(let error) { return error }
        return nil
    }
}

/// The numbers in comments are bugs of etcd-io/etcd.
@Suite struct WatchTests {
    private struct Rig {
        let (node, hub): (TestNode, WatchHub)

        init(version: ClusterVersion = .newest, _ configure: (inout WatchLimits) -> Void = { _ in }) throws {
            var limits = WatchLimits()
            limits.retention.age = 40_000
            configure(&limits)
            node = try TestNode(version: version, watchLimits: limits)
            node.timers = []
            hub = WatchHub(node.pipeline)
        }

        func open(_ target: WatchTarget = .prefix(""), _ start: Watcher.Start = .now, as user: Principal = .anonymous)
            -> TestWatch
        {
            TestWatch(node, hub, target, start, as: user)
        }

        func started(_ target: WatchTarget = .prefix("")) throws -> TestWatch {
            let watch = open(target)
            #expect(try watch.read() == [] && watch.updates.count == 1)
            return watch
        }

        func resumed(_ token: WatchToken, _ target: WatchTarget = .prefix("")) throws -> [String] {
            try open(target, .after(token)).read()
        }

        func run(_ steps: (String, KeyAction)...) throws {
            try node.apply(GroupCommand.transact(KvTransaction(steps.map { KeyStep(bytes($0), $1) }), nil).proposal)
        }

        func pass(seconds: Int, reading watch: TestWatch? = nil) throws {
            for _ in 0..<seconds {
                try node.runTimers(milliseconds: 1_000)
                try node.apply(GroupCommand.passTime.proposal)
                try watch?.read()
            }
        }

        /// Waits out the retries of a registration.
        func refusal(of target: WatchTarget, as user: Principal = .anonymous) throws -> String? {
            let watch = open(target, as: user)
            for _ in 0..<6 {
                if let error = try watch.error() {
                    watch.close()
                    return error.message
                }
                if watch.updates.isEmpty { try pass(seconds: 1) }
            }
            #expect(!watch.updates.isEmpty)
            return nil
        }

        /// The node's feed gets none of it before the end.
        func flood(_ prefix: String, count: Int = 100) throws {
            for number in 0..<count { try node.put("\(prefix)\(number)", String(repeating: "v", count: 400)) }
        }
    }

    @Test func onlyCommittedChangesOfTheTargetArrive() throws {
        let rig = try Rig()
        try rig.node.put("a", "old")
        let (key, prefix) = try (rig.started(.key("a")), rig.started(.prefix("a")))
        for name in ["a", "ab", "b"] { try rig.node.put(name, "1") }
        try rig.run(("a", .set(value: [], if: .absent)))
        for _ in 0..<2 { try rig.run(("a", .delete())) }
        #expect(try key.read() == ["put a=1", "delete a"])
        #expect(try prefix.read().sorted() == ["delete a", "put a=1", "put ab=1"])
    }

    @Test func aGuardFromAnOverwrittenEventFails() throws {
        let rig = try Rig()
        let (live, start) = try (rig.started(), rig.started().token)
        try TestConnection(rig.node).run("SET a 1|SET d 1|DEL a|SET a 2")
        try #require(rig.node.logged.count == 1)
        for watch in [live, rig.open(.prefix(""), .after(start))] {
            #expect(try watch.read() == ["put a=1", "put d=1", "delete a", "put a=2"])
            let events = watch.updates.flatMap(\.events)
            let passes = try events.map { event in
                let read = KvTransaction(
                    [KeyStep(event.key, .read)], guards: [KeyGuard(event.key, .version(event.version))])
                let results = try rig.node.request(KvRequest(id: 0, .transact(read, nil)))
                return if case .transacted(let outcome)? = results.first { outcome.isCarriedOut } else { false }
            }
            #expect(passes == [false, true, false, true])
            var token = start
            token.advance(past: events[0])
            #expect(try rig.resumed(token) == ["put d=1", "delete a", "put a=2"])
        }
    }

    @Test func aKeyExpiresWithoutWritesAndBeforeItIsOverwritten() throws {
        let rig = try Rig()
        let watch = try rig.started()
        try rig.run(("a", .set(value: [], .lasts(1_500))))
        for _ in 0..<2 {
            try rig.node.runTimers(milliseconds: 900)
            _ = rig.node.pipeline.tick()
        }
        #expect(try watch.read() == ["put a", "expire a"])
        try rig.run(("a", .set(value: [], .lasts(5))))
        rig.node.advance(milliseconds: 10)
        try rig.node.put("a", "new")
        #expect(try watch.read() == ["put a", "expire a", "put a=new"])
    }

    @Test(arguments: [false, true]) func aTransactionIsOneUpdateAndResumesAtEachEvent(isLive: Bool) throws {
        let rig = try Rig { ($0.pageBytes, $0.retention.bytes) = (1, 1) }
        let live = try rig.started()
        var token = try live.token
        try rig.run(("{t}1", .set(value: [])), ("{t}2", .set(value: [])), ("{t}3", .set(value: [])))
        let watch = isLive ? live : rig.open(.prefix(""), .after(token))
        let all = try watch.read()
        #expect(all.count == 3 && watch.updates.count { !$0.events.isEmpty } == 1)
        for (index, event) in watch.updates.flatMap(\.events).enumerated() {
            token.advance(past: event)
            #expect(try rig.resumed(token) == Array(all[(index + 1)...]))
        }
    }

    @Test func aKeyExpiresOnTimeInABusyShard() throws {
        let rig = try Rig()
        let watch = try rig.started(.prefix("{t}"))
        try rig.run(("{t}dead", .set(value: [], .lasts(7_500))))
        for step in 0..<16 {
            try rig.node.put("{t}live", "")
            if step % 2 == 0 { _ = rig.node.pipeline.tick() }
            try rig.node.runTimers(milliseconds: 500)
        }
        #expect(try watch.read().contains("expire {t}dead"))
    }

    @Test func unreadPagesAreDroppedAndReadAgain() throws {
        let rig = try Rig { $0.unreadBytes = 1 }
        let token = try rig.started().token
        try rig.node.put("a", "1")
        let stalled = Watcher(.prefix(""), from: .after(token), for: Caller(origin: .unknown)) {}
        rig.hub.open(stalled)
        for _ in 0..<2 {
            #expect(try rig.resumed(token) == ["put a=1"] && rig.hub.next(for: stalled) == nil)
        }
        try rig.node.settle()
        #expect(try rig.hub.next(for: stalled)?.events.count == 1)
    }

    @Test func aListingResumesAndLeavesChangedKeysToTheHistory() throws {
        let rig = try Rig { $0.pageBytes = 1 }
        for key in ["a", "b", "c", "d"] { try rig.node.put(key, "1") }
        let watch = rig.open(.prefix(""), .initial)
        #expect(try watch.read(updates: 2) == ["has b=1"] && watch.updates.allSatisfy { !$0.isCaughtUp })
        for key in ["b", "c"] { try rig.node.put(key, "2") }
        #expect(try rig.resumed(watch.token) == ["has a=1", "has d=1", "put b=2", "put c=2"])
    }

    /// #20221
    @Test func aTokenFromTheFutureOrAnotherClusterExpires() throws {
        let rig = try Rig()
        let token = try rig.started().token
        let future = token.positions.map { HistoryPosition(version: $0.version + 1) }
        for (cluster, positions) in [(token.cluster, future), (token.cluster + 1, token.positions)] {
            #expect(throws: WatchFailure.expired) {
                try rig.resumed(WatchToken(cluster: cluster, shardCount: 2, .prefix(""), positions, nil))
            }
        }
        #expect(try rig.open(.prefix("a"), .after(token)).error()?.code == .invalidArgument)
    }

    /// #18089 and #19179
    @Test(arguments: [300, 365] as [UInt64]) func aTokenAtTheTrimmedEdgeGetsEveryDeleteOrExpires(bytes: UInt64) throws {
        let rig = try Rig { $0.retention.bytes = bytes }
        let watch = try rig.started()
        var (tokens, all) = ([WatchToken](), [String]())
        for number in 0..<20 {
            tokens.append(try watch.token)
            try rig.run(("a", number % 2 == 0 ? .set(value: []) : .delete()))
            all += try watch.read()
        }
        let results = tokens.map { try? rig.resumed($0) }
        let edge = try #require(results.firstIndex { $0 != nil })
        #expect((12...16).contains(edge) && Array(results[edge...]) == (edge..<20).map { Array(all[$0...]) })
    }

    /// #15220 and #17529
    @Test func aStalledWatcherMissesNothingAndItsProgressOvertakesNoEvent() throws {
        let rig = try Rig { ($0.cacheBytes, $0.pageBytes, $0.progressInterval) = (300, 200, 500) }
        let watch = try rig.started()
        for number in 0..<30 {
            try rig.node.put(number == 29 ? "a" : "b", "\(number)")
            try rig.pass(seconds: 1)
        }
        let all = try watch.read()
        #expect(all.filter { $0 != "put a=29" } == (0..<29).map { "put b=\($0)" })
        #expect(all.prefix(10).contains("put a=29"))
        var received = 0
        for update in watch.updates {
            received += update.events.count
            #expect(try rig.resumed(update.token).sorted() == all[received...].sorted())
        }
    }

    /// #15271
    @Test func aNodeThatIsCutOffEndsItsWatchesAndResumesNone() throws {
        let rig = try Rig()
        let watch = try rig.started()
        rig.node.isLeader = false
        try rig.node.runTimers(milliseconds: WatchLimits.silenceMax + 2_000)
        #expect(try watch.error()?.code == .unavailable)
        let resumed = try rig.open(.prefix(""), .after(watch.token))
        #expect(try resumed.read() == [] && resumed.updates.isEmpty)
    }

    @Test func progressKeepsAnIdleTokenValidWhileOldOnesExpire() throws {
        let rig = try Rig()
        let (idle, busy) = try (rig.started(.key("b")), rig.started(.key("c")))
        let old = try idle.token
        for key in ["b", "c"] { try rig.node.put(key, "0") }
        busy.close()
        try rig.pass(seconds: 200, reading: idle)
        idle.close()
        try rig.node.put("b", "1")
        try rig.pass(seconds: 39)
        #expect(try rig.resumed(idle.token, .key("b")) == ["put b=1"])
        #expect(throws: WatchFailure.expired) { try rig.resumed(old, .key("b")) }
    }

    @Test func aWatcherWhoseInterestHasLapsedExpires() throws {
        let rig = try Rig()
        let (stalled, active) = try (rig.started(.key("b")), rig.started(.key("c")))
        // No timer runs, so the node renews nothing.
        rig.node.wallTime += 50_000
        try rig.node.apply(GroupCommand.passTime.proposal)
        try rig.started(.key("c")).close()
        rig.node.wallTime += 40_000
        try rig.node.apply(GroupCommand.passTime.proposal)
        try rig.node.put("b", "unrecorded")
        _ = try rig.started(.key("b"))
        #expect(throws: WatchFailure.expired) { try stalled.read() }
        #expect(try active.read() == [])
    }

    @Test(arguments: [1, 30]) func otherTrafficEndsNoQuietWatch(busyTargets: Int) throws {
        let rig = try Rig { $0.retention.bytes = 30_000 }
        let busy = try (0..<busyTargets).map { try rig.started(.prefix("{t}\($0)/")) }
        let (idle, quiet) = try (rig.started(.key("{t}idle")), rig.started(.key("{t}quiet")))
        let token = try quiet.token
        try rig.pass(seconds: 2)
        for round in 0..<2 {
            for target in 0..<busyTargets { try rig.flood("{t}\(target)/", count: 300 / busyTargets) }
            try rig.node.put("{t}quiet", "\(round)")
        }
        try rig.flood("{t}0/")
        try rig.node.settle()
        let reads = rig.node.reads
        #expect(try quiet.read() == ["put {t}quiet=0", "put {t}quiet=1"] && idle.read() == [])
        #expect(rig.node.reads == reads, "both still read from the feed")
        #expect(try rig.resumed(token, .key("{t}quiet")).count == 2)
        #expect(throws: WatchFailure.expired) { try busy[0].read() }
        try rig.pass(seconds: 6)
        #expect(throws: WatchFailure.expired) { try rig.resumed(token, .key("{t}quiet")) }
        try rig.node.put("{t}idle", "1")
        #expect(try idle.read() == ["put {t}idle=1"])
    }

    @Test func aFeedThatMissesADisplacementSkipsNoChange() throws {
        let rig = try Rig { ($0.retention.bytes, $0.interests.keys) = (30_000, 2) }
        try rig.started(.prefix("{t}0/")).close()
        let (lost, other) = try (rig.started(.key("{t}lost")), rig.started(.key("{t}other")))
        let (retention, shard) = (
            HistoryRetention(age: 40_000, bytes: 30_000), Slot.shard(of: bytes("{t}"), shardCount: 2)
        )
        var limits = InterestLimits.version4
        limits.keys = 2
        for (key, change) in [("{t}lost", WatchRegistration.Change.release), ("{t}new", .use(.unrestricted, limits))] {
            let command = WatchRegistration(.key(key), shards: [shard], retention: retention, change: change)
            #expect(try rig.node.apply(GroupCommand.watch(command).proposal) == .stepped)
            rig.node.advance(milliseconds: 200)
        }
        for key in ["{t}lost", "{t}other"] { try rig.node.put(key, "1") }
        try rig.flood("{t}0/")
        #expect(throws: WatchFailure.expired) { try lost.read() }
        #expect(try other.read() == ["put {t}other=1"])
    }

    @Test func aListingOutlastsTheHistoryOfOtherKeys() throws {
        let rig = try Rig { $0.pageBytes = 1 }
        for key in ["a", "b", "c", "d"] { try rig.node.put("k{\(key)}", "1") }
        let (slow, other) = try (rig.open(.prefix("k"), .initial), rig.started(.key("b")))
        var listed = try slow.read(updates: 2)
        try rig.node.put("b", "1")
        try rig.pass(seconds: 100, reading: other)
        listed += try slow.read()
        #expect(listed.count == 4 && slow.updates.last?.isCaughtUp == true)
    }

    @Test func onlyUnusedInterestsAreDisplaced() throws {
        let rig = try Rig { $0.interests.prefixes = 3 }
        let (kept, first, second) = try (
            rig.started(.prefix("a")), rig.started(.prefix("b")), rig.started(.prefix("c"))
        )
        // Another node's watcher of the same prefix leaves.
        let visitor = TestWatch(rig.node, WatchHub(rig.node.pipeline), .prefix("a"), .now, as: .anonymous)
        try visitor.read()
        visitor.close()
        try rig.pass(seconds: 2)
        #expect(try rig.refusal(of: .prefix("d"))?.contains("limit of 3 watched prefixes") == true)
        first.close()
        try rig.pass(seconds: 1)
        second.close()
        #expect(try rig.refusal(of: .prefix("d")) == nil)
        for key in ["a", "b", "c"] { try rig.node.put(key, "1") }
        #expect(try kept.read() == ["put a=1"] && rig.resumed(second.token, .prefix("c")) == ["put c=1"])
        #expect(throws: WatchFailure.expired) { try rig.resumed(first.token, .prefix("b")) }
    }

    @Test func aReleaseOnAnotherNodeCostsNoReadPerWatcher() throws {
        let rig = try Rig()
        let watches = try (0..<100).map { _ in try rig.started(.prefix("a")) }
        let visitor = TestWatch(rig.node, WatchHub(rig.node.pipeline), .prefix("a"), .now, as: .anonymous)
        try visitor.read()
        visitor.close()
        let before = rig.node.reads
        try rig.pass(seconds: 3)
        try rig.node.put("a", "1")
        for watch in watches { #expect(try watch.read() == ["put a=1"]) }
        #expect(rig.node.reads - before < 50)
    }

    @Test(arguments: ["3 watched prefixes", "3 watchers"]) func oneUserCannotTakeAWholeLimit(limit: String) throws {
        let rig = try Rig { if limit == "3 watchers" { $0.watchersMax = 4 } else { $0.interests.prefixes = 4 } }
        let mask = SessionMask(high: 1, low: 1)
        let changes: [AuthChange] = [
            .addRole("reader", [.read(prefix: [])]), .addUser("kim", nil, roles: ["reader"], mask),
            .addUser("lee", nil, roles: ["reader"], mask), .addUser("root", nil, roles: ["admin"], mask),
            .setEnabled(true),
        ]
        rig.node.authorizer = try Authorizer(
            changes.reduce(AuthPolicy()) { try $0.applying($1) }, isConfirmed: true,
            listener: .init(requiresTLS: true, allowsAnonymous: false))
        let first = rig.open(.prefix("0"), as: .user("kim"))
        try first.read()
        for name in ["1", "2"] { #expect(try rig.refusal(of: .prefix(name), as: .user("kim")) == nil) }
        #expect(try rig.refusal(of: .prefix("3"), as: .user("kim"))?.contains("one user \(limit)") == true)
        #expect(try rig.refusal(of: .prefix("3"), as: .user("lee")) == nil)
        first.close()
        #expect(try rig.refusal(of: .prefix("4"), as: .user("kim")) == nil)
    }

    @Test func aFullDiskDropsTheHistoryAndRefusesWatches() throws {
        let rig = try Rig()
        let watch = try rig.started()
        try rig.node.put("a", "1")
        try rig.node.reportSpace(.removalsOnly)
        _ = rig.node.pipeline.tick()
        #expect(throws: WatchFailure.expired) { try watch.read() }
        #expect(try !GroupReader(rig.node.layout, in: rig.node.snapshot()).hasHistory())
        #expect(try rig.open().error()?.code == .noSpace)
    }

    @Test func aWatchOfANewGroupCanBeRetried() throws {
        let rig = try Rig(version: .v2)
        rig.node.controllerVersion = .v4
        #expect(try rig.open().error()?.code == .busy)
        try rig.node.activate(.v4)
        #expect(try rig.open().error() == nil)
    }

    @Test(.optimizedOnly) func limitsAndOldVersionsAreRefusedWithTheRemedy() throws {
        let rig = try Rig(version: .v4) { $0.watchersMax = 1 }
        for number in 0..<InterestLimits.version4.prefixes { try rig.started(.prefix("\(number)")).close() }
        #expect(try rig.open(.prefix("more")).error()?.message.contains("1024 watched prefixes") == true)
        #expect(try rig.open(.prefix("1")).error()?.message.contains("limit of 1 watchers") == true)
        #expect(try rig.open(.key("")).error()?.code == .invalidArgument)
        let old = try Rig(version: .v3)
        #expect(try old.open().error()?.message.contains("upgrade finalize") == true && old.node.commits.isEmpty)
    }
}
