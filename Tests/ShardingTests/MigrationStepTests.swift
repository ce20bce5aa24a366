import Engines
import FlotillaDataModel
import FlotillaSharding
import Keyspace
import RaftLog
import Testing

/// What the two ends of a move answer.
@Suite struct MigrationStepTests {
    private let shard = ShardEpoch(shard: 3, epoch: 5)
    private let hashes = ShardHashes(user: ContentHash(count: 2, high: 1, low: 4))
    private let others = ShardHashes(user: ContentHash(count: 2, high: 1, low: 5))
    private let frozen = ShardRecord(state: .frozen(to: 2, epoch: 5), epoch: 1)

    private func reading(_ record: ShardRecord?, _ hashes: ShardHashes? = nil, time: Milliseconds = 7)
        -> MigrationSource.Event
    {
        .read(ShardReading(record: record, time: time, applied: 40, hashes: hashes))
    }

    /// A shard that is being copied, in which so much has changed.
    private func copied(_ bytes: UInt64, _ changed: ShardHashes = ShardHashes(), isFrozen: Bool = false) -> ShardRecord
    {
        var record = ShardRecord(state: isFrozen ? .frozen(to: 2, epoch: 5) : .serving, epoch: 1)
        record.tracking = ShardTracking(epoch: 5, target: 2)
        record.tracking?.bytes = bytes
        record.tracking?.hashes = changed
        return record
    }

    private func code(_ step: MigrationSource.Action) -> KvError.Code? {
        if case .refused(let error, _) = step { error.code } else { nil }
    }

    // MARK: - Source

    @Test func aShardIsScannedOnceHoweverOftenItsFreezeIsAsked() {
        var desk = SourceState()
        var call = MigrationSource(.freeze(shard, for: 2))
        #expect(call.begin(&desk, now: 0) == .propose(.freeze(shard, to: 2)))
        #expect(call.handle(.applied, &desk, now: 0) == .scan(shard))
        #expect(
            call.handle(reading(frozen, hashes), &desk, now: 0)
                == .frozen(FrozenShard(hashes: hashes, logTime: 7, version: 40)))
        var again = MigrationSource(.freeze(shard, for: 2))
        #expect(again.handle(.applied, &desk, now: 0) == .read(3))
        #expect(
            again.handle(reading(frozen, time: 8), &desk, now: 0)
                == .frozen(FrozenShard(hashes: hashes, logTime: 8, version: 40)))
    }

    @Test func hashesOfAnotherEpochAreNotUsed() {
        var desk = SourceState()
        var call = MigrationSource(.freeze(shard, for: 2))
        _ = call.handle(.applied, &desk, now: 0)
        _ = call.handle(reading(frozen, hashes), &desk, now: 0)
        let later = ShardEpoch(shard: 3, epoch: 6)
        var next = MigrationSource(.freeze(later, for: 2))
        #expect(next.handle(.applied, &desk, now: 0) == .scan(later))
    }

    @Test func whatTheLogRefusesIsRefused() {
        var desk = SourceState()
        var call = MigrationSource(.freeze(shard, for: 2))
        #expect(code(call.handle(.void("it has gone"), &desk, now: 0)) == .failedPrecondition)
    }

    @Test func aShardThatThawedMeanwhileIsNotGivenOut() {
        var desk = SourceState()
        var call = MigrationSource(.freeze(shard, for: 2))
        _ = call.handle(.applied, &desk, now: 0)
        #expect(
            code(call.handle(reading(ShardRecord(state: .serving, epoch: 1)), &desk, now: 0)) == .failedPrecondition)
    }

    @Test func aCopyGoesOnlyAfterAScanThatAgrees() {
        var desk = SourceState()
        var freeze = MigrationSource(.freeze(shard, for: 2))
        _ = freeze.handle(.applied, &desk, now: 0)
        _ = freeze.handle(reading(frozen, hashes), &desk, now: 0)
        var call = MigrationSource(.collect(shard, .activated(hashes)))
        #expect(call.begin(&desk, now: 0) == .read(3))
        #expect(call.handle(reading(frozen), &desk, now: 0) == .scan(shard), "though its hashes are known")
        #expect(call.handle(reading(frozen, hashes), &desk, now: 0) == .propose(.collect(shard)))
        #expect(call.handle(.applied, &desk, now: 0) == .done)
    }

    @Test func aCopyThatDiffersFromWhatTheTargetHasIsKept() {
        var desk = SourceState()
        var call = MigrationSource(.collect(shard, .activated(hashes)))
        _ = call.handle(reading(frozen), &desk, now: 0)
        guard case .refused(let error, let alarm?) = call.handle(reading(frozen, others), &desk, now: 0) else {
            Issue.record("not refused, or nobody hears of it")
            return
        }
        #expect(error.message.contains("both copies are kept") && alarm.contains("keeping both"))
    }

    /// On a real machine, with a scan of what its disk holds: one byte that went bad after the freeze keeps both copies.
    @Test(arguments: [false, true]) func whatWentBadAfterTheFreezeIsNotTakenForTheCopy(isDamaged: Bool) throws {
        let bench = try MachineBench<GroupMachine>.group(7, shards: 1)
        for number in 0..<20 { _ = try bench.write("key\(number)", .put(value: bytes("value\(number)"))) }
        let shard = ShardEpoch(shard: 0, epoch: 2)
        var desk = SourceState()
        func run(_ question: SourceRequest) throws -> MigrationSource.Action {
            var call = MigrationSource(question)
            var step = call.begin(&desk, now: 0)
            for _ in 0..<10 {
                switch step {
                case .confirm: preconditionFailure("these calls need no quorum")
                case .propose(let command):
                    let reply = try bench.run(command)
                    guard reply == .stepped else { return step }
                    step = call.handle(.applied, &desk, now: 0)
                case .read(let shard):
                    step = call.handle(.read(try ShardReading(shard, in: bench.reader)), &desk, now: 0)
                case .readChanges(let shard, let index):
                    let reading = try ShardReading(shard, after: index, bytesMax: 1_000, in: bench.reader)
                    step = call.handle(.read(reading), &desk, now: 0)
                case .scan(let shard):
                    let reading = try ShardReading(shard.shard, scannedUnder: shard.epoch, in: bench.reader)
                    step = call.handle(.read(reading), &desk, now: 0)
                case .prepared, .frozen, .done, .refused: return step
                }
            }
            return step
        }
        guard case .frozen(let frozen) = try run(.freeze(shard, for: 8)) else {
            Issue.record("not frozen")
            return
        }
        let family = try #require(try bench.layout.family(ShardRecord.family(0), in: bench.engine.snapshot()))
        if isDamaged {
            var batch = WriteBatch()
            batch.put(family, key: KeyRows.userKey(bytes("key7")), value: KeyRows.record(bytes("valuE7")))
            try bench.engine.write(batch, durability: .synced)
        }
        let end = try run(.collect(shard, .activated(frozen.hashes)))
        guard isDamaged else {
            #expect(end == .done)
            #expect(try bench.reader.record(0)?.state == .gone)
            return
        }
        #expect(code(end) == .failedPrecondition)
        #expect(try bench.reader.record(0)?.state == .frozen(to: 8, epoch: 2))
        #expect(try bench.reader.hashes(0).user.count == 20)
        // Nor by asking again.
        #expect(code(try run(.collect(shard, .activated(frozen.hashes)))) == .failedPrecondition)
    }

    @Test func whatHasGoneIsCollectedAlready() {
        var desk = SourceState()
        for epoch: UInt64 in [5, 6] {
            var call = MigrationSource(.collect(shard, .activated(hashes)))
            #expect(call.handle(reading(ShardRecord(state: .gone, epoch: epoch)), &desk, now: 0) == .done)
        }
        var call = MigrationSource(.collect(shard, .activated(hashes)))
        #expect(call.handle(reading(ShardRecord(state: .gone, epoch: 4)), &desk, now: 0) == .scan(shard))
    }

    @Test func aRejectedShardThawsByTheLog() {
        var desk = SourceState()
        var call = MigrationSource(.collect(shard, .rejected))
        #expect(call.begin(&desk, now: 0) == .propose(.unfreeze(shard)))
        #expect(call.handle(.applied, &desk, now: 0) == .done)
    }

    // MARK: - A source that serves while it is copied

    /// What is known of any moment tells what it is at the freeze.
    @Test func aShardThatIsCopiedIsScannedOnceThoughItChanges() {
        var desk = SourceState()
        var ask = MigrationSource(.prepare(shard, for: 2, CopyPace(needsHashes: true)))
        #expect(ask.begin(&desk, now: 0) == .propose(.prepare(shard, to: 2)))
        #expect(ask.handle(.applied, &desk, now: 0) == .scan(shard))
        var now = hashes
        now.add(others)
        #expect(ask.handle(reading(copied(10, others), now), &desk, now: 0) == .read(3), "a scan takes its time")
        #expect(
            ask.handle(reading(copied(30, others)), &desk, now: 0) == .prepared(PreparedShard(through: 40, bytes: 30)))
        var freeze = MigrationSource(.freeze(shard, for: 2))
        #expect(freeze.handle(.applied, &desk, now: 0) == .read(3), "no scan falls into the freeze")
        var changed = others
        changed.add(others)
        var last = now
        last.add(others)
        #expect(
            freeze.handle(reading(copied(40, changed, isFrozen: true)), &desk, now: 0)
                == .frozen(FrozenShard(hashes: last, logTime: 7, version: 40)))
    }

    /// Nobody would serve the shard meanwhile.
    @Test func aNewLeaderOfTheSourceScansNoShardThatItIsToFreeze() {
        var desk = SourceState()
        var freeze = MigrationSource(.freeze(shard, for: 2, after: 10))
        // The log knows whether this replica leads.
        #expect(freeze.begin(&desk, now: 0) == .propose(.prepare(shard, to: 2)))
        #expect(freeze.handle(.applied, &desk, now: 0) == .read(3))
        guard case .refused(let error, alarm: nil) = freeze.handle(reading(copied(10, others)), &desk, now: 0) else {
            Issue.record("it is frozen")
            return
        }
        #expect(error.code == .busy)
        // What an earlier leader has frozen must go on.
        var late = MigrationSource(.freeze(shard, for: 2, after: 10))
        _ = late.begin(&desk, now: 0)
        _ = late.handle(.applied, &desk, now: 0)
        #expect(late.handle(reading(frozen), &desk, now: 0) == .propose(.freeze(shard, to: 2)))
        #expect(late.handle(.applied, &desk, now: 0) == .scan(shard))
    }

    @Test func theFirstQuestionScansNothing() {
        var desk = SourceState()
        var ask = MigrationSource(.prepare(shard, for: 2, CopyPace()))
        #expect(ask.handle(.applied, &desk, now: 0) == .read(3))
        #expect(ask.handle(reading(copied(0)), &desk, now: 0) == .prepared(PreparedShard(through: 40, bytes: 0)))
    }

    @Test func writersAreSlowedUntilTheNextQuestionAndByNobodyWhoIsSilent() {
        var desk = SourceState()
        func admits(_ bytes: Int, to shard: ShardID = 3, now: Milliseconds) -> Bool {
            desk.throttle.admits(bytes, to: shard, now: now)
        }
        func ask(_ bytesAllowed: UInt64?, now: Milliseconds) {
            var call = MigrationSource(.prepare(shard, for: 2, CopyPace(needsHashes: true, bytesAllowed: bytesAllowed)))
            _ = call.handle(.applied, &desk, now: now)
        }
        #expect(admits(1 << 30, now: 0) && !desk.throttle.isOn)
        ask(100, now: 1_000)
        #expect(admits(60, now: 1_000) && admits(60, now: 1_001), "the last may go beyond")
        #expect(!admits(1, now: 2_999) && admits(1, to: 4, now: 2_999))
        #expect(admits(1, now: 3_000), "the target has fallen silent")
        ask(100, now: 4_000)
        #expect(admits(200, now: 4_000) && !admits(1, now: 4_000))
        desk.throttle.renew(3, now: 5_900)
        #expect(!admits(1, now: 7_800), "members are still at it")
        desk.throttle.renew(3, now: 7_900)
        #expect(admits(1, now: 7_900), "what is over isn't renewed")
        ask(100, now: 8_000)
        ask(nil, now: 8_001)
        #expect(admits(1 << 30, now: 8_001))
    }

    @Test func whatWritersMayWriteInARoundIsSpreadOverIt() {
        var desk = SourceState()
        for (bytes, now) in [(nil, 1_000), (40_000, 2_000)] as [(UInt64?, Milliseconds)] {
            var call = MigrationSource(.prepare(shard, for: 2, CopyPace(needsHashes: true, bytesAllowed: bytes)))
            _ = call.handle(.applied, &desk, now: now)
        }
        var (taken, last, gap) = (0, Milliseconds(2_000), Milliseconds(0))
        func write(during times: Range<Milliseconds>) {
            for now in times {
                while desk.throttle.admits(1_000, to: 3, now: now) {
                    taken += 1_000
                    (gap, last) = (max(gap, now - last), now)
                }
            }
        }
        write(during: 2_000..<2_312)
        #expect(taken == 30_000, "three quarters come evenly")
        #expect(gap <= 13, "a fortieth of half the round before")
        write(during: 2_312..<2_500)
        #expect(taken == 36_000, "a tenth is left for a round that takes longer")
        write(during: 2_500..<4_000)
        #expect(taken == 40_000)
    }

    /// The log may be long: whoever waits for the next round to begin is slowed for that round.
    @Test func writersWhoAreSlowedAreSlowedFurtherAsSoonAsThatIsAsked() {
        var desk = SourceState()
        func ask(_ bytesAllowed: UInt64, now: Milliseconds) -> MigrationSource {
            var call = MigrationSource(.prepare(shard, for: 2, CopyPace(bytesAllowed: bytesAllowed)))
            _ = call.begin(&desk, now: now)
            return call
        }
        func admits(_ bytes: Int, now: Milliseconds) -> Bool { desk.throttle.admits(bytes, to: 3, now: now) }
        var first = ask(100, now: 0)
        #expect(!desk.throttle.isOn, "it isn't known yet whether this group has the shard")
        _ = first.handle(.applied, &desk, now: 10)
        #expect(admits(1_000, now: 20) && !admits(1, now: 20))
        var second = ask(50, now: 1_000)
        #expect(admits(50, now: 1_000) && !admits(1, now: 1_000))
        _ = second.handle(.applied, &desk, now: 1_700)
        #expect(!admits(1, now: 1_700), "it isn't allowed twice")
    }

    // MARK: - Target

    private var order: StageOrder {
        StageOrder(
            shard: shard, goal: .all(hashes), source: Party(clusterID: [1], gid: 1, identity: []), addresses: ["a"])
    }

    private func code(_ step: ReplicaStaging.Step) -> KvError.Code? {
        if case .refused(let error) = step { error.code } else { nil }
    }

    @Test func oneOfManyOrdersFetches() {
        var desk = StagingSlots()
        var (first, second) = (ReplicaStaging(order), ReplicaStaging(order))
        #expect(first.handle(.absent, &desk) == .look)
        #expect(code(second.handle(.absent, &desk)) == .busy)
        second.end(&desk)
        #expect(desk.fetching == [shard], "the turn is the first one's")
        #expect(first.handle(.absent, &desk) == .fetch)
        first.end(&desk)
        #expect(desk.fetching.isEmpty)
    }

    @Test func onlySoManyCopiesComeAtOnceAndChangesDoNotWaitForThem() {
        var desk = StagingSlots()
        var calls = (0...StagingSlots.copiesAtOnce).map { number in
            var other = order(.through(9))
            other.shard = ShardEpoch(shard: ShardID(clamping: 100 + number), epoch: 2)
            return ReplicaStaging(other)
        }
        let steps = calls.indices.map { number in
            _ = calls[number].handle(.absent, &desk)
            return calls[number].handle(.absent, &desk)
        }
        #expect(steps.dropLast().allSatisfy { $0 == .fetch } && steps.last.flatMap(code) == .busy)
        var following = ReplicaStaging(order(.through(9)))
        #expect(following.handle(.staged(copy(hashes, through: 5)), &desk) == .follow(after: 5))
        calls[0].end(&desk)
        #expect(calls[StagingSlots.copiesAtOnce].handle(.absent, &desk) == .fetch)
    }

    @Test func whatCameBetweenTheLookAndTheTurnIsNotFetchedAgain() {
        var desk = StagingSlots()
        var call = ReplicaStaging(order)
        #expect(call.handle(.absent, &desk) == .look)
        #expect(call.handle(.staged(StagedShard(hashes: hashes, sessions: 0)), &desk) == .staged)
    }

    @Test func whatIsDecidedIsNotStaged() {
        var desk = StagingSlots()
        var call = ReplicaStaging(order)
        #expect(call.handle(.activated, &desk) == .activated)
        #expect(code(call.handle(.rejected, &desk)) == .failedPrecondition)
    }

    private func order(_ goal: StageOrder.Goal) -> StageOrder {
        StageOrder(shard: shard, goal: goal, source: Party(clusterID: [1], gid: 1, identity: []), addresses: ["a"])
    }

    @Test func aCopyIsNotedAsAllOnlyWhileItIsWhatWasFrozen() {
        var desk = StagingSlots()
        var order = StageOrder(
            shard: shard, goal: .all(hashes), source: Party(clusterID: [], gid: 1, identity: []), addresses: [])
        order.freeze = FreezePoint(logTime: 7, version: 40)
        var call = ReplicaStaging(order)
        let (none, whole) = (ShardChanges(through: 9, isAll: true, isFrozen: true), copy(hashes, through: 9))
        #expect(call.noted(copy(others, through: 9), with: none).freeze == nil)
        #expect(call.handle(.staged(whole), &desk) == .take(none, into: whole))
        let noted = call.noted(whole, with: none)
        #expect(noted.freeze == order.freeze && call.handle(.staged(noted), &desk) == .staged)
        (order.goal, order.freeze) = (.through(10), nil)
        let late = ShardChanges(rows: [.init(key: [2], value: [])], through: 10, isAll: false, isFrozen: false)
        #expect(ReplicaStaging(order).noted(noted, with: late).freeze == nil)
    }

    private func copy(_ hashes: ShardHashes, through: LogIndex) -> StagedShard {
        StagedShard(hashes: hashes, sessions: 0, through: through)
    }

    private func page(through: LogIndex, isAll: Bool = true, isFrozen: Bool = false) -> ShardChanges {
        ShardChanges(
            rows: [ShardChanges.Row(key: [16, 1], value: [0, 2])], through: through, isAll: isAll, isFrozen: isFrozen)
    }

    @Test func aCopyFollowsUntilItHasWhatIsAskedFor() {
        var desk = StagingSlots()
        var call = ReplicaStaging(order(.through(30)))
        #expect(call.handle(.staged(copy(others, through: 10)), &desk) == .follow(after: 10))
        let first = page(through: 20, isAll: false)
        #expect(call.changed(first) == .take(first, into: copy(others, through: 10)))
        #expect(call.handle(.staged(copy(others, through: 20)), &desk) == .follow(after: 20))
        _ = call.changed(page(through: 35))
        #expect(call.handle(.staged(copy(others, through: 35)), &desk) == .staged)
        call.end(&desk)
        #expect(desk.fetching.isEmpty)
    }

    /// However far its log has come since.
    @Test func aFrozenSourceHasNothingMoreForACopyThatHasAll() {
        var desk = StagingSlots()
        var call = ReplicaStaging(order(.through(150)))
        _ = call.handle(.staged(copy(others, through: 110)), &desk)
        _ = call.changed(page(through: 120, isFrozen: true))
        #expect(call.handle(.staged(copy(others, through: 120)), &desk) == .staged)
    }

    @Test func aSourceThatIsBehindIsAsGoodAsSilent() {
        var desk = StagingSlots()
        var call = ReplicaStaging(order(.through(30)))
        _ = call.handle(.staged(copy(others, through: 10)), &desk)
        #expect(code(call.changed(page(through: 10))) == .unavailable)
    }

    @Test func whatIsCompleteAndIsNotWhatWasFrozenGoes() {
        var desk = StagingSlots()
        var call = ReplicaStaging(order(.all(hashes)))
        _ = call.handle(.staged(copy(others, through: 10)), &desk)
        let last = page(through: 12, isFrozen: true)
        #expect(call.changed(last) == .take(last, into: copy(others, through: 10)))
        guard case .discard = call.handle(.staged(copy(others, through: 12)), &desk) else {
            Issue.record("it stays")
            return
        }
        #expect(call.handle(.staged(copy(hashes, through: 12)), &desk) == .staged)
    }

    @Test func whatAFrozenSourceSaysOfTheRestNeedNotBeAskedFor() throws {
        var (source, target) = (SourceState(), StagingSlots())
        source.keep(hashes, of: shard)
        var freeze = MigrationSource(.freeze(shard, for: 2, after: 10))
        #expect(freeze.handle(.applied, &source, now: 0) == .readChanges(shard, after: 10))
        var seen = ShardReading(record: frozen, time: 7, applied: 12)
        seen.changes = page(through: 12, isFrozen: true)
        guard case .frozen(let said) = freeze.handle(.read(seen), &source, now: 0) else {
            Issue.record("it isn't frozen")
            return
        }
        var order = order(.all(said.hashes))
        order.last = said.last
        let last = try #require(said.last)
        var call = ReplicaStaging(order)
        #expect(
            call.handle(.staged(copy(others, through: 11)), &target)
                == .take(last.page, into: copy(others, through: 11))
        )
        #expect(call.handle(.staged(copy(hashes, through: 12)), &target) == .staged)
        call.end(&target)
        // A member that is behind the last round, and one whose order was damaged on its way, ask for what they lack.
        var late = ReplicaStaging(order)
        #expect(late.handle(.staged(copy(others, through: 9)), &target) == .follow(after: 9))
        late.end(&target)
        order.last?.page.rows[0].value = [9]
        var damaged = ReplicaStaging(order)
        #expect(damaged.handle(.staged(copy(others, through: 11)), &target) == .follow(after: 11))
    }

    @Test func whatIsTooMuchForOnePageIsAskedForPageByPage() {
        var desk = SourceState()
        desk.keep(hashes, of: shard)
        var freeze = MigrationSource(.freeze(shard, for: 2, after: 10))
        _ = freeze.handle(.applied, &desk, now: 0)
        var seen = ShardReading(record: frozen, time: 7, applied: 12)
        seen.changes = page(through: 11, isAll: false)
        #expect(
            freeze.handle(.read(seen), &desk, now: 0)
                == .frozen(FrozenShard(hashes: hashes, logTime: 7, version: 12)))
    }

    @Test func changesThatWereDamagedOnTheirWayAreNotTaken() {
        var (call, desk) = (ReplicaStaging(order(.through(30))), StagingSlots())
        #expect(call.handle(.staged(copy(hashes, through: 11)), &desk) == .follow(after: 11))
        let sent = page(through: 20)
        let sum = sent.checksum(of: shard, after: 11)
        #expect(call.refusal(of: sent, checksum: sum) == nil)
        let damages: [(inout ShardChanges) -> Void] = [
            { $0.rows[0].value = [0, 3] }, { $0.rows[0].value = nil }, { $0.through += 1 }, { $0.isAll.toggle() },
            { $0.isFrozen.toggle() },
        ]
        for damage in damages {
            var damaged = sent
            damage(&damaged)
            #expect(call.refusal(of: damaged, checksum: sum) != nil)
        }
        let later = ShardEpoch(shard: shard.shard, epoch: shard.epoch + 1)
        #expect(call.refusal(of: sent, checksum: sent.checksum(of: later, after: 11)) != nil, "of another move")
        #expect(call.refusal(of: sent, checksum: sent.checksum(of: shard, after: 12)) != nil, "there is a gap")
    }

    @Test func whoHasFailedIsAskedLast() {
        var order = order(.through(30))
        order.addresses = ["a", "b", "c"]
        var (call, desk) = (ReplicaStaging(order), StagingSlots())
        call.passOver("a")
        #expect(call.sources == ["b", "c", "a"])
        desk.noteDamage(of: shard, from: "a")
        #expect(desk.inOrder(order.addresses, for: shard) == ["b", "c", "a"])
        desk.noteDamage(of: shard, from: "b")
        #expect(desk.inOrder(order.addresses, for: shard) == ["c", "a", "b"])
        #expect(desk.inOrder(["x"], for: shard) == ["x"])
        #expect(desk.inOrder(order.addresses, for: ShardEpoch(shard: shard.shard, epoch: 99)) == order.addresses)
    }

    @Test func whatIsBeingFetchedIsNotSwept() {
        var desk = StagingSlots()
        var call = ReplicaStaging(order)
        _ = call.handle(.absent, &desk)
        let stale = ShardEpoch(shard: 3, epoch: 4)
        #expect(desk.removable([stale, shard]) == [stale])
    }
}
