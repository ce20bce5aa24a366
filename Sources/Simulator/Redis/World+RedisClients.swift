internal import Bytes
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaSharding
internal import Keyspace
internal import RaftLog

struct RedisClients {
    var history: RedisHistory = RedisHistory()
    var connections: [SimulatedConnection] = []
    var appliedStamps: Set<ClusterHistory.Stamp> = []
    /// Identify the writes that a gateway must not send after its pause.
    var abandonedKeys: [[UInt8]] = []
}

/// Redis clients that send pipelines to any node, and close their connections at any time.
///
/// Their keys begin with `{r`, `~{r` or `{db`. Each write holds its operation's ID as `<ID>`, which identifies it in
/// the log.
extension World {
    private static let refusalCodes: [String] = ["CLUSTERDOWN", "TRYAGAIN", "OOM", "ERR"]

    /// One step of one client.
    mutating func runRedisClients() throws {
        guard now < options.faultyTime + options.healingTime / 4 else { return }
        queue.schedule(.redis { try $0.runRedisClients() }, at: now + delay(knobs.isSlow ? 300 : 40))
        let open = redis.connections.filter {
            $0.state == .open && $0.host.isAlive && !$0.scheduler.isStopping && !$0.isScripted
        }
        guard open.count >= 2 + 2 * knobs.clients, let connection = open.randomElement(using: &random) else {
            return connect(isStandalone: chance(12))
        }
        if connection.isStandalone, connection.outstanding.count < 3 {
            for _ in 0..<pick([1, 4]) { sendStandaloneCommand(on: connection) }
            deliver(.max, on: connection)
        } else if options.deletesInBulk, now < options.faultyTime, connection.outstanding.count < 3, chance(30) {
            sendBulkCommands(on: connection)
            deliver(.max, on: connection)
        } else if connection.outstanding.count < 3 {
            for _ in 0..<pick([1, 1, 4, 10]) { sendCommand(on: connection) }
            if chance(6), !knobs.isSlow { sendLeaseRenewals(on: connection) }
            if chance(3) { blockWorkers(beside: connection) }
            // A migration that copies a few rows per round trip would outlast the run.
            if chance(12), !knobs.isSlow, knobs.changesBytesMax > 200 { sendRankCommand(on: connection) }
            // The first packet ends anywhere.
            deliver(Int(delay(UInt64(connection.inFlight.count) * 2)), on: connection)
            deliver(.max, on: connection)
        }
        if chance(8), initialVersion.supports(.managedHosts) { sendSimultaneousCommands(to: connection.host.index) }
        if !options.pausesOften, chance(1) {
            after(delay(20), on: connection.host.index) { try $0.beginShutdown(of: connection.host.index) }
        }
        if options.pausesOften, chance(5), let gateway = groups[.controller].nodes.randomElement(using: &random),
            nodes[gateway].pausedUntil <= now
        {
            sendSimultaneousCommands(to: gateway)
        }
        if pausesGateways, chance(options.pausesOften ? 1 : 2) { pauseGateway() }
        guard chance(8) else { return }
        let isHalf = chance(50)
        after(delay(30), on: connection.host.index) { try $0.close(connection, onlyInput: isHalf) }
    }

    private mutating func connect(isStandalone: Bool = false) {
        if initialVersion.supports(.managedHosts), chance(25),
            let gateway = groups[.controller].nodes.randomElement(using: &random)
        {
            return connect(to: gateway, isProxy: true, isStandalone: isStandalone)
        }
        let gid = groups[Int.random(in: 1..<groups.count, using: &random)].gid
        let isProxy = isStandalone || chance(70)
        guard let node = chance(isProxy ? 30 : 70) ? leader(of: gid) : groups[gid].nodes.randomElement(using: &random)
        else { return }
        connect(to: node, isProxy: isProxy, isStandalone: isStandalone)
    }

    mutating func connect(to node: Int, isProxy: Bool, isStandalone: Bool = false) {
        guard let frontEnd = frontEnd(of: node), frontEnd.pipeline.work.admitsClients
        else { return }
        let connection = SimulatedConnection(
            redis.connections.count, frontEnd, isProxy: isProxy, isStandalone: isStandalone, seed: random.next())
        let mode = isStandalone ? "standalone" : isProxy ? "proxy" : "cluster"
        note(node, "accepts Redis connection \(connection.number) in \(mode) mode")
        if chance(40) { connection.send(["READONLY"], for: nil) }
        redis.connections.append(connection)
    }

    private mutating func sendCommand(on connection: SimulatedConnection) {
        let (id, tag, member) = (redis.history.nextID, "{r\(pick([0, 0, 0, 1, 2]))}", "m\(delay(3))")
        let (mark, timeout) = ("<\(id)>", pick([0, 30, 150, 150, 400]))
        // Some results are too large for a session's row.
        let value = mark + String(repeating: ".", count: chance(10) && !knobs.isSlow ? 1_100 : 0)
        let largeReply = mark + String(repeating: ".", count: chance(30) && !knobs.isSlow ? 33_000 : 0)
        let seconds = Double(timeout) / 1_000
        let isWrite = chance(70)
        let choices =
            isWrite
            ? [
                "SET @s \(value)", "SET @s \(mark)", "SET @s \(mark) GET", "MSETNX @s \(mark) @t x",
                "DEL @s @t @\(mark)",
                "RPUSH @a \(value)", "RPUSH @b \(mark)", "LMPOP 2 @b @\(mark) LEFT", "BRPOPLPUSH @a @b 0",
                "BLPOP @a @b @\(mark) \(seconds)", "BLPOP @b @\(mark) \(seconds)",
                chance(70) ? "HSET @h \(member) \(mark)" : "HDEL @h \(member)",
                "\(chance(50) ? "SADD" : "SREM") @e \(member)",
                "ZADD @z \(delay(3)) \(mark)", "BZPOPMIN @z @\(mark) \(seconds)",
                "XADD @x 0-* f \(mark)", "XGROUP CREATE @x g 0 MKSTREAM",
                "XREADGROUP GROUP g \(mark) COUNT 1 BLOCK \(timeout) STREAMS @x >",
                "EVAL GET,@s;SET,@t,$1;SET,@s,\(mark) 1 @ \(mark)", "EVAL LPOP,@a;LLEN,@b;SET,@s,$2;GET,@t 1 @ \(mark)",
            ]
            : [
                "GET @s", "GET @s", "GET @s", "GET @t", "LRANGE @b 0 -1", "HGETALL @h", "SMEMBERS @e", "ZCARD @z",
                "XLEN @x", "EVAL GET,@s;GET,@t 1 @ \(mark)", "EVAL_RO GET,@s;GET,@t 1 @ \(largeReply)",
                "XREAD COUNT 1 BLOCK \(timeout) STREAMS @x 0-\(delay(6))", "ECHO \(id)",
            ]
        send(choices[Int.random(in: choices.indices, using: &random)], tag: tag, isWrite: isWrite, on: connection)
    }

    /// Several clients block on one list, most of them on one node. One push then serves them.
    private mutating func blockWorkers(beside producer: SimulatedConnection) {
        for _ in 0..<3 {
            let count = redis.connections.count
            if chance(75) { connect(to: producer.host.index, isProxy: true) } else { connect() }
            guard let worker = redis.connections[count...].first else { continue }
            send("BLPOP @jobs @<\(redis.history.nextID)> 0.6", isWrite: true, on: worker)
            deliver(.max, on: worker)
            after(100 + delay(900), on: worker.host.index) { try $0.close(worker, onlyInput: false) }
        }
        send("BLPOP @<\(redis.history.nextID)> 0.1", isWrite: true, on: producer)
        send("RPUSH @jobs <\(redis.history.nextID)>a <\(redis.history.nextID)>b", isWrite: true, on: producer)
    }

    private mutating func sendRankCommand(on connection: SimulatedConnection) {
        let (id, rank, kind) = (redis.history.nextID, delay(400), delay(8))
        let line =
            switch kind {
            case ...3: "ZADD @ranked " + (0..<150).map { "\(($0 + id) % 10) <\(id)>\($0)" }.joined(separator: " ")
            case 4: "ZREMRANGEBYRANK @ranked \(rank % 3 == 0 ? rank / 10 : rank) \(rank + delay(900))"
            case 5: "ZRANGE @ranked \(rank) \(rank + 1)"
            default: "ZCOUNT @ranked \(delay(2)) \(7 + delay(2))"
            }
        send(line, isWrite: kind <= 4, on: connection)
    }

    /// `@` stands for the hash tag. One tag has long keys.
    mutating func send(_ line: String, tag: String = "{r0}", isWrite: Bool, on connection: SimulatedConnection) {
        let id = redis.history.nextID
        let lines = isWrite && (!line.contains("<") || chance(10)) ? ["SET @t <\(id)>", line] : [line]
        let tag = tag == "{r2}" && !knobs.isSlow ? tag + String(repeating: "-", count: Limits.shortKeyBytesMax) : tag
        let commands = lines.map { $0.replacing("@", with: tag).split(separator: " ").map { String($0) } }
        send(commands, isWrite: isWrite, on: connection)
    }

    /// Several commands form a transaction.
    mutating func send(_ commands: [[String]], isWrite: Bool = true, on connection: SimulatedConnection) {
        let id = redis.history.nextID
        redis.history.sent(commands, on: connection.number, isWrite: isWrite)
        if trace != nil { note(at: "r\(connection.number)", "sends \(redis.history.describe(id))") }
        guard commands.count > 1 else { return connection.send(commands[0], for: id) }
        for words in [["MULTI"]] + commands { connection.send(words, for: nil) }
        connection.send(["EXEC"], for: id)
    }

    private mutating func deliver(_ count: Int, on connection: SimulatedConnection) {
        after(delay(4), on: connection.host.index) { try $0.serve(connection: connection.number, receiving: count) }
    }

    mutating func close(_ connection: SimulatedConnection, onlyInput: Bool) throws {
        try serve(connection: connection.number, receiving: .max)
        guard connection.state == .open else { return }
        note(at: "r\(connection.number)", onlyInput ? "closes its side" : "vanishes")
        report.redis[.closes] += 1
        if !onlyInput, chance(20) { return connection.close(discardingInput: true) }
        // Every client has waited, so none means to discard an element.
        connection.scheduler.closeInput(silentMilliseconds: pick([50, 50, 3_000]))
        guard onlyInput else { return connection.close(discardingInput: false) }
        connection.state = .inputClosed
        try serve(connection: connection.number)
    }

    /// One turn of the node's event loop.
    mutating func serve(connection number: Int, receiving count: Int = 0) throws {
        let (connection, scheduler) = (redis.connections[number], redis.connections[number].scheduler)
        guard connection.state != .closed else { return scheduler.drain(mustFreeMemory: false) }
        connection.inFlight.prefix(count).withUnsafeBytes { scheduler.input.append($0) }
        connection.inFlight.removeFirst(min(count, connection.inFlight.count))
        _ = scheduler.receive()
        scheduler.input.beginTurn()
        scheduler.startCommands()
        while let pending = scheduler.nextReply(isWritable: true), let reply = pending.reply {
            if pending.isMuted { continue }
            guard !connection.outstanding.isEmpty else { try violate("connection \(number) gets an extra reply") }
            if let id = connection.outstanding.removeFirst() { try check(reply, to: id, on: connection) }
        }
        if scheduler.beginProbe() != nil {
            after(delay(10), on: connection.host.index) { world in
                if world.chance(50) { scheduler.endProbe() } else { connection.close(discardingInput: false) }
                try world.serve(connection: number)
            }
        }
        guard scheduler.isFinished else {
            scheduler.noteReading(true)
            scheduler.startRound()
            return sendPromptCommand(on: connection)
        }
        for case let id? in exchange(&connection.outstanding, with: []) { try redis.history.refused(id) }
        connection.close(discardingInput: true)
    }

    // MARK: - Checks

    private mutating func check(_ reply: RESPValue, to id: Int, on connection: SimulatedConnection) throws {
        let (items, isBlocking) = (reply.flattened, redis.history.isBlocking(id))
        let hasWaited = isBlocking && exchange(&connection.hasWaited, with: false)
        note(at: "r\(connection.number)", "command \(id) returns \(items.map { $0.prefix(20) })")
        switch reply {
        case .error where items == ["UNKNOWN"]:
            report.redis[.unknown] += 1
            if !connection.scheduler.isEnding { try violate("a connection continues after an unknown outcome") }
        case .error(let text) where text.contains("pop was cancelled"):
            if connection.state == .open { try violate("the pop of a connected client is cancelled") }
        case .error(let text) where Self.refusalCodes.contains(items[0]):
            note(at: "r\(connection.number)", text)
            report.redis[text.contains("upgrade finalize") ? .tooNew : .refusals] += 1
            if text.contains("this delete does not fit") { try checkRefusedDelete(id) }
            try redis.history.refused(id)
        case .nullArray where isBlocking && connection.state == .inputClosed: try redis.history.refused(id)
        case .nullArray where redis.history.isGuarded(id):
            report.redis[.abortedTransactions] += 1
            try redis.history.refused(id)
        default:
            report.redis[.replies] += 1
            if redis.history.isGuarded(id) { report.redis[.guardedTransactions] += 1 }
            if redis.history.lastCommand(id)[0] == "WATCH" { sendGuardedWrite(on: connection) }
            switch (redis.history.lastCommand(id)[0], items.last.flatMap { Int($0) } ?? 0) {
            case ("ZCOUNT", 257...): report.redis[.largeRanks] += 1
            case ("ZREMRANGEBYRANK", 257...): report.redis[.largeRemovals] += 1
            default: break
            }
            if isBlocking, redis.history.isExecuted(id) { report.blockingPops += 1 }
            if hasWaited, reply != .nullArray { report.redis[.wakeups] += 1 }
            if nodes[connection.host.index].group == .controller {
                report.redis[hasWaited && reply != .nullArray ? .gatewayWakeups : .gatewayReplies] += 1
            }
            try redis.history.replied(id, items)
        }
    }

    /// Observes the first application of an entry. Returns false unless it holds commands of Redis clients.
    mutating func observeRedis(_ entry: Entry, _ reply: GroupReply, on node: Int) throws -> Bool {
        guard options.usesRedis, case .execute(let batch, let stamp)? = try? GroupCommand(encoded: entry.payload),
            ["{r", "{db", Self.flushedPrefix].contains(where: { batch.first.key.starts(with: $0.utf8) })
        else { return false }
        if batch.count > 1 || !batch.traits.isDisjoint(with: [.typed, .guardsNext]), try activeVersion(node) < .v3 {
            try violate("entry \(entry.index) is newer than its group's cluster version")
        }
        if reply == .refused(.busy(CommandRefusal.scriptConflict.message)) { report.redis[.conflicts] += 1 }
        try checkAllowance(of: entry, reply, on: node)
        if reply == .forgotten, !options.upgrades, try activeVersion(node).supports(.largeResults) {
            try violate("a session has dropped the result of entry \(entry.index)")
        }
        guard case .transacted(let outcome) = reply, batch.first.guards.isEmpty || outcome.isCarriedOut else {
            return true
        }
        if let stamp, !redis.appliedStamps.insert(ClusterHistory.Stamp(stamp)).inserted {
            report.redis[.retries] += 1
            return true
        }
        if batch.count > 1 { report.redis[.batches] += 1 }
        if batch.traits.contains(.scriptEffects) { report.redis[.scripts] += 1 }
        if batch.count > 1, batch.first.wokenAttempt != nil || batch.traits.contains(.scriptEffects) {
            report.redis[batch.first.wokenAttempt == nil ? .scriptBatches : .wakeBatches] += 1
        }
        if let words = Self.requeue(in: batch.first) {
            note(node, "requeues an element at \(entry.index)")
            report.redis[.requeued] += 1
            try redis.history.requeued(words)
            return true
        }
        var (answers, senders) = (outcome.answers[...], Set<Int>())
        for index in 0..<batch.executedCount(results: outcome.answers.count) {
            defer { answers = answers.dropFirst(batch[index].commands.count) }
            // A script without writes is checked as a read.
            if batch[index].writtenKeys.isEmpty { continue }
            if try checkBulkWrite(batch[index], outcome) { continue }
            if try checkLeaseRenewal(batch[index], CommandOutcome(Array(answers), time: outcome.time)) { continue }
            guard let id = Self.operationID(in: batch[index]) else {
                try violate("entry \(entry.index) matches no command")
            }
            report.redis[.keyspaceReads] += batch[index].flattenedCommands.count { $0.traits.contains(.prefix) }
            note(node, "executes command \(id) at \(entry.index)")
            try redis.history.executed(id)
            if !redis.history.isBlocking(id) { senders.insert(redis.history.connection(of: id)) }
        }
        if senders.count > 1 { report.redis[.mergedBatches] += 1 }
        return true
    }

    /// Clients send neither `LPUSH` nor `ZADD NX`.
    private static func requeue(in transaction: Transaction) -> [String]? {
        guard let command = transaction.commands[0] as? TypedCommand else { return nil }
        let words = [command.spec.name.uppercased()] + command.arguments.map { String(decoding: $0, as: UTF8.self) }
        return words[0] == "LPUSH" || words.contains("NX") ? words.filter { $0 != "NX" } : nil
    }

    /// The first mark counts, because a script's reply precedes the values that it has copied.
    private static func operationID(in transaction: Transaction) -> Int? {
        ByteWriter.bytes(transaction.encode).split(separator: UInt8(ascii: "<")).lazy.compactMap {
            Int(String(decoding: $0.prefix { $0 != UInt8(ascii: ">") }, as: UTF8.self))
        }.first
    }

    /// Long after the faults, only a blocking command without an element may be waiting. Then all clients leave.
    mutating func stopRedisClients() throws {
        for connection in redis.connections where connection.host.isAlive && connection.state != .closed {
            if let id = connection.outstanding.lazy.compactMap({ $0 }).first, !redis.history.mustWait(id) {
                // A forwarder retries until it knows an executed pop's outcome, and a saturated log refuses the retries.
                if knobs.isSlow, !isEnding, redis.history.isExecuted(id) {
                    if !exchange(&awaitsReply, with: true) {
                        queue.schedule(.redis { try $0.stopRedisClients() }, at: now + options.healingTime)
                    }
                    continue
                }
                try violate("\(redis.history.describe(id)) has no reply long after the faults")
            }
            try close(connection, onlyInput: true)
        }
    }

    mutating func checkRequestsEnded() throws {
        for node in nodes.indices { try checkIsIdle(node) }
        if options.usesRedis { report.redis[.lost] += redis.history.unsettledPops.count }
    }
}
