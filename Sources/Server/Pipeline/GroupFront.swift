internal import Bytes
internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Turns requests of clients into proposals and reads.
final class GroupFront: KvHandler {
    /// Bytes of pairs in one page of a scan.
    private static let pageBytesMax = 1 << 20
    private static let pagePairsMax = 1_000
    private static let anotherCluster = KvError(
        .unavailable, "this node belongs to another cluster; check the endpoints")
    let node: Node<GroupMachine>
    let fence: NodeFence
    private let integrity: ReplicaIntegrity
    let source: MoveSource
    let target: MoveTarget
    /// The newest config that this node has heard of: tells clients to ask again.
    let newestConfig = Mutex<UInt64>(0)
    /// Shards that this group serves already and whose source has not removed its copy yet.
    let collecting = Mutex<Set<ShardID>>([])
    private let shardCount = Mutex<Int?>(nil)
    private let newestMap = Mutex<ShardMap?>(nil)
    private let logClock = LogClock()
    let hotKeys = HotKeys()
    /// With `Limits.transactionAnswersMax` it bounds what they hold to 576 MiB, and usually it is next to nothing.
    let longAnswers = AnswerGate(64, bytesMax: 64 << 20)

    init(node: Node<GroupMachine>, source: MoveSource, target: MoveTarget) {
        self.node = node
        fence = node.fence
        integrity = node.integrity
        self.source = source
        self.target = target
    }

    /// As the node last heard it.
    var map: ShardMap? { newestMap.withLock { $0 } }

    func note(_ map: ShardMap) {
        newestMap.withLock { $0 = map }
        newestConfig.withLock { $0 = max($0, map.number) }
        source.hear(map)
        // Fixed when a cluster begins.
        if map.shardCount > 0 { shardCount.withLock { $0 = $0 ?? map.shardCount } }
        let own = map.moves.filter { $0.move.to == node.options.gid && $0.move.phase == .collecting }
        collecting.withLock { $0 = Set(own.map(\.shard)) }
    }

    /// Every read and write passes here: a replaced owner and a quarantined copy serve nothing.
    func ownershipRefusal(of shard: @autoclosure () -> ShardID?) -> KvError? {
        if let refusal = fence.refusal(of: shard()) { return refusal }
        guard let refusal = integrity.refusal(of: shard()) else { return nil }
        return node.host?.status.role == .leader ? refusal : node.notLeader()
    }

    func handle(_ requests: [KvRequest], reply: any ResponseSink) {
        guard let host = node.host else {
            return reply.send(requests.map { KvResponse(id: $0.id, node.unavailable()) })
        }
        var (commands, writers) = ([[UInt8]](), [Asker]())
        var reads: [(asker: Asker, question: Question)] = []
        var transactions = Submission()
        let now = HostClock.nanoseconds()
        let cluster = ShardMap.mark(ofCluster: node.clusterID)
        for request in requests {
            let id = request.id
            let pending = NodeMetrics.Operation(request.operation).map { operation in
                NodeMetrics.Pending(operation: operation, shard: shard(of: request.operation), start: now)
            }
            let asker = Asker(id: id, pending: pending)
            func refuse(_ error: KvError) { finish(pending, .said(KvResponse(id: id, error)), reply) }
            if request.cluster != 0, cluster != 0, request.cluster != cluster {
                // The address is another cluster's by now. Nothing was done, and nobody here leads who was meant.
                refuse(Self.anotherCluster)
                continue
            }
            if let refusal = ownershipRefusal(of: shard(of: request.operation)) {
                refuse(refusal)
                continue
            }
            switch request.operation {
            case .get(let key):
                hotKeys.note(isWrite: false) { key }
                if let error = Self.invalid(key: key) {
                    refuse(error)
                    continue
                }
                if reads.isEmpty { reads.reserveCapacity(requests.count) }
                reads.append((asker, .key(key)))
            case .scan(let scan): reads.append((asker, .scan(scan)))
            case .listSessions(let question): reads.append((asker, .sessions(question)))
            case .closeSession(let shard, let token):
                if token.count == SessionStamp.tokenBytes {
                    commands.append(GroupCommand.closeSession(shard, token: token).encoded)
                    writers.append(asker)
                } else {
                    refuse(KvError(.invalidArgument, "a session token has \(SessionStamp.tokenBytes) bytes"))
                }
            case .transact(let transaction, let stamp):
                // Nobody here waits for a turn: answers may overtake each other.
                _ = transact(transaction, stamp, id: id, reply: reply, in: &transactions)
            case .write(let key, let operation, let stamp):
                hotKeys.note(isWrite: true) { key }
                if let error = Self.invalid(key: key, operation, stamp) {
                    refuse(error)
                } else if operation.addsData, node.space.isShort, host.status.role == .leader {
                    refuse(Self.noSpace)
                } else {
                    let command = GroupCommand.write(key: key, operation, stamp).proposal
                    let slowed = source.maySlow ? shard(of: request.operation) : nil
                    let isAdmitted = slowed.map { shard in
                        source.admits(key.count + operation.longestValue.count, to: shard) { isTaken in
                            guard !isTaken else { return self.submit([command], of: [asker], [], to: host, reply) }
                            self.finish(pending, .said(KvResponse(id: id, Self.tooFast(shard))), reply)
                        }
                    }
                    guard isAdmitted != false else { continue }
                    if commands.isEmpty {
                        commands.reserveCapacity(requests.count)
                        writers.reserveCapacity(requests.count)
                    }
                    commands.append(command)
                    writers.append(asker)
                }
            }
        }
        submit(commands, of: writers, reads, to: host, reply)
        submit(&transactions)
    }

    /// What is kept of a request until it is answered.
    private struct Asker: Sendable {
        var id: UInt64
        var pending: NodeMetrics.Pending?
    }

    private enum Question: Sendable {
        case key([UInt8])
        case scan(KvScan)
        case sessions(KvSessionQuestion)
    }

    /// One closure for all commands, and one for all reads.
    private func submit(
        _ commands: [[UInt8]], of writers: [Asker], _ reads: [(asker: Asker, question: Question)],
        to host: ReplicaHost<GroupMachine>, _ reply: any ResponseSink
    ) {
        let read = { @Sendable (place: Int, result: ReadResult) in
            self.read(reads[place].question, for: reads[place].asker, result, reply)
        }
        host.submit(commands, reads: reads.indices.map { ClientRead(at: $0, read) }) { place, result in
            self.finish(writers[place].pending, self.answer(writers[place].id, result), reply)
        }
    }

    /// What is to become of a request.
    private enum Outcome {
        case said(KvResponse)
        /// The shard is on its way to another group: it is answered once it is known who serves it.
        case frozen(ShardEpoch, id: UInt64)
        /// A key that it is about has ended by the clock, and not by the log, which has had no entry since.
        case overdue
        /// It will be read again, from the disk.
        case notInMemory
    }

    /// Looks, and once more after the log's time has passed, if that is overdue. False: it isn't in memory.
    private func read(_ question: Question, for asker: Asker, _ result: ReadResult, _ reply: any ResponseSink) -> Bool {
        let outcome =
            reply.isFull(for: asker.id)
            ? .said(KvResponse(id: asker.id, Self.crowded)) : look(asker.id, question, result, isLast: false)
        switch outcome {
        case .notInMemory: return false
        case .overdue:
            afterTimeHasPassed { self.finish(asker.pending, self.look(asker.id, question, $0, isLast: true), reply) }
        case .said, .frozen: finish(asker.pending, outcome, reply)
        }
        return true
    }

    private func look(_ id: UInt64, _ question: Question, _ result: ReadResult, isLast: Bool) -> Outcome {
        switch question {
        case .key(let key): answer(id, key, result, isLast: isLast)
        case .scan(let scan): answer(id, scan, result, isLast: isLast)
        case .sessions(let page): answer(id, page, result)
        }
    }

    /// Reads after an entry of the log from now on.
    func afterTimeHasPassed(_ read: @escaping @Sendable (ReadResult) -> Void) {
        guard let host = node.host else { return read(.notLeader(hint: nil)) }
        logClock.pass(host) { host.read(read) }
    }

    /// A shard's time by the group's clock, which goes on while the log has no entries.
    func clock(of shard: ShardID, _ reader: GroupReader) throws(EngineError) -> Milliseconds {
        try reader.time(of: shard, at: node.host?.time)
    }

    /// Some key has ended by the clock, and not by the log.
    func isOverdue(_ shard: ShardID, _ reader: GroupReader) throws(EngineError) -> Bool {
        guard let end = try reader.nextKeyEnd(shard) else { return false }
        return try end <= clock(of: shard, reader)
    }

    private func finish(_ pending: NodeMetrics.Pending?, _ outcome: Outcome, _ reply: any ResponseSink) {
        switch outcome {
        case .said(let response): finish(pending, response, reply)
        case .overdue, .notInMemory: break
        case .frozen(let shard, let id):
            source.whenDecided(shard) { fate in
                self.finish(pending, KvResponse(id: id, self.error(fate, of: shard.shard)), reply)
            }
        }
    }

    private func finish(_ pending: NodeMetrics.Pending?, _ response: KvResponse, _ reply: any ResponseSink) {
        // Counted before it is sent: who has an answer finds it in the counts.
        if let pending { node.metrics.answered(pending, response, at: HostClock.nanoseconds()) }
        reply.send(response)
    }

    /// Whose load a request is; `nil` before the group has learned how many shards there are.
    private func shard(of operation: KvRequest.Operation) -> ShardID? {
        let key: [UInt8]
        switch operation {
        case .get(let read): key = read
        case .write(let written, _, _): key = written
        case .transact(let transaction, _): key = transaction.steps.first?.key ?? []
        case .closeSession(let shard, _): return shard.index < Limits.shardCountMax ? shard : nil
        case .listSessions(let question):
            return question.shard.index < Limits.shardCountMax ? question.shard : nil
        case .scan(let scan): return scan.shard.index < Limits.shardCountMax ? scan.shard : nil
        }
        return shard(ofKey: key)
    }

    func shard(ofKey key: [UInt8]) -> ShardID? {
        guard let count = shardCount.withLock({ $0 }) else { return nil }
        return Slot.shard(of: key, shardCount: count)
    }

    static let noSpace = KvError(
        .noSpace, "the leader's disk is nearly full and accepts only deletes; free disk space")

    static func tooFast(_ shard: ShardID) -> KvError {
        KvError(
            .busy, "shard \(shard) is migrating and is written faster than it is copied; retry later",
            retryAfterMilliseconds: 10)
    }

    static let crowded = KvError(.busy, "too many unread responses for this client", retryAfterMilliseconds: 20)

    static func invalid(key: [UInt8]) -> KvError? {
        do throws(KeyspaceError) { try Limits.check(key: key) } catch {
            return KvError(.invalidArgument, error.description)
        }
        return nil
    }

    /// Refuses what the log would refuse, before it costs a log entry.
    private static func invalid(key: [UInt8], _ operation: KeyOperation, _ stamp: SessionStamp?) -> KvError? {
        do throws(KeyspaceError) {
            try Limits.check(key: key)
            try Limits.check(value: operation.longestValue)
        } catch {
            return KvError(.invalidArgument, error.description)
        }
        return stamp?.flaw.map { KvError(.invalidArgument, $0) }
    }

    // MARK: - Answers

    private func answer(_ id: UInt64, _ result: ProposalResult<GroupReply>) -> Outcome {
        func refused(_ error: KvError) -> Outcome { .said(KvResponse(id: id, error)) }
        return switch result {
        case .applied(_, .key(let reply)): .said(KvResponse(id: id, .written(reply)))
        case .applied(_, .refused(let refusal)): self.refused(id, refusal)
        case .applied(_, .stepped): .said(KvResponse(id: id, .written(.put)))
        case .applied: refused(KvError(.internal, "the state machine returned an unexpected result type"))
        case .notLeader: refused(node.notLeader())
        case .busy: refused(KvError(.busy, "too many pending requests; retry later", retryAfterMilliseconds: 10))
        case .unknown:
            refused(
                KvError(
                    .outcomeUnknown, "leadership was lost before the write was answered; repeat it in its session"))
        }
    }

    private func refused(_ id: UInt64, _ refusal: KeyRefusal) -> Outcome {
        if case .frozen(let shard) = refusal { return .frozen(shard, id: id) }
        return .said(KvResponse(id: id, error(refusal)))
    }

    func error(_ fate: MoveFate, of shard: ShardID) -> KvError {
        let config = newestConfig.withLock { $0 }
        return switch fate {
        case .moved(let owner):
            KvError(.wrongGroup, "group \(owner.gid) serves shard \(shard)", config: config, owner: owner)
        case .stays: KvError(.busy, "shard \(shard) stays here", config: config, retryAfterMilliseconds: 1)
        case .open: KvError(.busy, "shard \(shard) is being moved", config: config, retryAfterMilliseconds: 10)
        }
    }

    func error(_ refusal: KeyRefusal) -> KvError {
        switch refusal {
        case .wrongGroup(let shard):
            KvError(
                .wrongGroup, node.obstacle?.sentence ?? "group \(node.options.gid) doesn't serve shard \(shard)",
                config: newestConfig.withLock { $0 }, retryAfterMilliseconds: 20, owner: source.owner(of: shard))
        case .frozen(let shard): error(.open, of: shard.shard)
        case .sessionExpired(let logTime):
            KvError(.sessionExpired, "the session has expired by the group's clock; open a new one", logTime: logTime)
        case .sessionTooLong(let logTime):
            KvError(
                .sessionExpired,
                """
                a session must expire within \(SessionLimits.lifetimeMax / 3_600_000) hours by the group's clock; \
                open a shorter one
                """, logTime: logTime)
        case .busy(let why): KvError(.busy, why, retryAfterMilliseconds: 50)
        case .invalid(let why): KvError(.invalidArgument, why)
        }
    }

    private func unread(_ id: UInt64, _ error: EngineError) -> Outcome {
        error == ClientRead.notInMemory ? .notInMemory : .said(KvResponse(id: id, unreadable(error)))
    }

    /// What is damaged here may be whole at another replica, which is to lead then.
    func unreadable(_ error: EngineError) -> KvError {
        node.host?.noteDamage(error)
        guard case .corruption = error, let voters = node.host?.status.membership.voters.count, voters > 1 else {
            return KvError(.internal, error.description)
        }
        return KvError(.unavailable, "\(error); retry on another replica", retryAfterMilliseconds: 50)
    }

    func readFailure(_ result: ReadResult) -> KvError {
        switch result {
        case .notLeader: node.notLeader()
        case .busy, .ready: KvError(.busy, "too many pending requests; retry later", retryAfterMilliseconds: 10)
        case .failed(let error): KvError(.internal, error.description)
        }
    }

    func knownShardCount(_ reader: GroupReader) throws(EngineError) -> Int? {
        if let known = shardCount.withLock({ $0 }) { return known }
        let found = try reader.shardCount()
        shardCount.withLock { $0 = found }
        return found
    }

    private func answer(_ id: UInt64, _ key: [UInt8], _ result: ReadResult, isLast: Bool) -> Outcome {
        guard case .ready(let snapshot) = result else { return .said(KvResponse(id: id, readFailure(result))) }
        let reader = GroupReader(node.layout, in: snapshot)
        do throws(EngineError) {
            guard let count = try knownShardCount(reader) else {
                return .said(KvResponse(id: id, error(.wrongGroup(shard: 0))))
            }
            let shard = Slot.shard(of: key, shardCount: count)
            switch try reader.record(of: key, in: shard) {
            case .failure(let refusal): return refused(id, refusal)
            case .success(let record):
                if !isLast, let end = record?.end, try end <= clock(of: shard, reader) { return .overdue }
                return .said(KvResponse(id: id, .value(record?.value)))
            }
        } catch {
            return unread(id, error)
        }
    }

    private func answer(_ id: UInt64, _ question: KvSessionQuestion, _ result: ReadResult) -> Outcome {
        guard case .ready(let snapshot) = result else { return .said(KvResponse(id: id, readFailure(result))) }
        let reader = GroupReader(node.layout, in: snapshot)
        do throws(EngineError) {
            if let refusal = try outOfRange(question.shard, reader) { return .said(KvResponse(id: id, refusal)) }
            let limit = question.limit == 0 ? Self.pagePairsMax : min(question.limit, Self.pagePairsMax)
            let page = try reader.sessions(question.shard, after: question.after, limit: limit)
            switch page {
            case .failure(let refusal): return refused(id, refusal)
            case .success(let page):
                let time = try reader.time(of: question.shard)
                return .said(KvResponse(id: id, .sessions(page.sessions, more: page.more, logTime: time)))
            }
        } catch {
            return unread(id, error)
        }
    }

    private func outOfRange(_ shard: ShardID, _ reader: GroupReader) throws(EngineError) -> KvError? {
        guard let count = try knownShardCount(reader) else { return error(.wrongGroup(shard: 0)) }
        guard shard.index >= count else { return nil }
        return KvError(.invalidArgument, "shard \(shard) is out of range; there are shards 0 to \(count - 1)")
    }

    private func answer(_ id: UInt64, _ scan: KvScan, _ result: ReadResult, isLast: Bool) -> Outcome {
        guard case .ready(let snapshot) = result else { return .said(KvResponse(id: id, readFailure(result))) }
        let reader = GroupReader(node.layout, in: snapshot)
        do throws(EngineError) {
            if let refusal = try outOfRange(scan.shard, reader) { return .said(KvResponse(id: id, refusal)) }
            if !isLast, try isOverdue(scan.shard, reader) { return .overdue }
            let limit = scan.limit == 0 ? Self.pagePairsMax : min(scan.limit, Self.pagePairsMax)
            let page = try reader.scan(
                scan.shard, start: scan.start, end: scan.end, limit: limit, keysOnly: scan.keysOnly,
                bytesMax: Self.pageBytesMax)
            switch page {
            case .failure(let refusal): return refused(id, refusal)
            case .success(let page): return .said(KvResponse(id: id, .page(pairs: page.pairs, more: page.more)))
            }
        } catch {
            return unread(id, error)
        }
    }
}
