import Bytes
import FlotillaAuth
import FlotillaClientCore
import FlotillaDataModel
import FlotillaPipeline
import FlotillaSharding
import Keyspace
import Testing

@Suite struct RequestPipelineTests {
    private let put = KvRequest(id: 1, .write(key: bytes("a"), .put(value: [1]), nil))

    private func errors(_ results: [KvResponse.Result]) -> [KvError] {
        results.compactMap { if case .failed(let error) = $0 { error } else { nil } }
    }

    private func request(_ commands: any KeyCommand...) -> KvRequest {
        let batch = CommandBatch(Transaction([commands[0]]), rest: commands.dropFirst().map { Transaction([$0]) })
        return KvRequest(id: 1, body: .batch(ByteWriter.bytes(batch.encode), nil))
    }

    @Test(arguments: [(ClusterVersion.v2, [1, 1, 1]), (.v3, [4]), (.v4, [4])])
    func pipelinesShareAnEntryFromVersion3(version: ClusterVersion, entries: [Int]) throws {
        let node = try TestNode(version: version)
        #expect(try TestConnection(node).run("SET a 1|GET a|INCR a|SET b 3|GET b") == ["OK", "1", "2", "OK", "3"])
        #expect(node.logged.map(\.count) == entries)
    }

    @Test(arguments: [ClusterVersion.v2, .v3])
    func onlyAForwardingNodeRetriesALongKeyBeforeVersion4(version: ClusterVersion) throws {
        let node = try TestNode(version: version)
        let step = KeyStep([UInt8](repeating: 1, count: 481), .delete())
        let requests = [
            KvRequest(id: 1, .write(key: step.key, .delete, nil)),
            KvRequest(id: 1, .transact(KvTransaction([step]), nil)), request(step),
        ]
        let refusals = errors(try requests.flatMap { try node.request($0) })
        #expect(
            refusals.map(\.code) == [.invalidArgument, .invalidArgument, .failedPrecondition] && node.logged.isEmpty)
    }

    @Test(arguments: ["PFADD,{a},1", "SET,{a}\(String(repeating: "x", count: 480)),1"])
    func aScriptWithNewerEffectsIsNotRetried(source: String) throws {
        let node = try TestNode(version: .v3)
        node.isLeader = false
        try TestConnection(node, isProxy: true).run("EVAL \(source) 1 {a}")
        let forwarded = try #require(node.forwarded.first).request
        (node.isLeader, node.forwarded) = (true, [])
        let refusals = errors(try node.request(KvRequest(id: 1, config: 1, body: forwarded.attempt(in: nil))))
        #expect(refusals.map(\.code) == [.invalidArgument] && node.logged.isEmpty)
    }

    @Test(arguments: [(200, 8_000, 1), (2_000, 1, 1), (20, 1, 1_000)])
    func anOversizedBatchIsCutBeforeItIsLogged(count: Int, keyBytes: Int, steps: Int) throws {
        let node = try TestNode()
        let step = KeyStep([UInt8](repeating: 1, count: keyBytes), .delete())
        let delete = Transaction(Array(repeating: step, count: steps))
        let batch = CommandBatch(delete, rest: Array(repeating: delete, count: count - 1))
        node.pipeline.execute(batch, for: Caller(origin: .unknown), forwards: false) { _ in }
        #expect(try TestConnection(node).run("SET a 1") == ["OK"])
        #expect((2..<count).contains(try #require(node.logged.first).count))
    }

    @Test(arguments: ["RPUSH a 1", "EVAL GET,a 1 a", "MULTI|SET a 1|SADD a 1|EXEC"], [true, false])
    func newerCommandsAreNeitherLoggedNorForwarded(commands: String, isLeader: Bool) throws {
        let node = try TestNode(version: .v2)
        node.isLeader = isLeader
        let reply = try #require(try TestConnection(node, isProxy: true).run(commands).last)
        #expect(reply.contains("needs cluster version 3") && reply.contains("upgrade finalize"))
        #expect(node.logged.isEmpty && node.forwarded.isEmpty)
    }

    @Test func aNewGroupDoesNotAskForFinalization() throws {
        let guarded = KvTransaction([KeyStep([1], .delete())], guards: [KeyGuard([1], .absent, absentSince: 9)])
        let node = try TestNode(version: .v2)
        node.controllerVersion = .v3
        #expect(errors(try node.request(KvRequest(id: 1, .transact(guarded, nil)))).map(\.code) == [.busy])
        #expect(node.logged.isEmpty)
    }

    @Test func aNewerOptionIsRefused() throws {
        let guarded = KvTransaction([KeyStep([1], .delete())], guards: [KeyGuard([1], .absent, absentSince: 9)])
        let node = try TestNode(version: .v2)
        let error = errors(try node.request(KvRequest(id: 1, .transact(guarded, nil)))).first
        #expect(error?.message.contains("upgrade finalize") == true && node.logged.isEmpty)
    }

    @Test(arguments: [CommandSpec.Effect.add, .read]) func version4RowsCutABatchAtVersion3(effect: CommandSpec.Effect)
        throws
    {
        let spec = CommandSpec("future", 2, .v4, effect, "") { _ in .ok }
        let newer = Transaction([TypedCommand(spec, [[1]])])
        let node = try TestNode(version: .v3)
        for batch in [CommandBatch(newer), CommandBatch(Transaction([KeyStep([1], .add(1))]), rest: [newer])] {
            node.pipeline.execute(batch, for: Caller(origin: .unknown), forwards: false) { result in
                let refusal = KvError.needsFinalize("future", version: .v4, active: .v3)
                #expect(result.map(\.answers) == (batch.count == 1 ? .failure(refusal) : .success([.number(1)])))
            }
        }
        try node.settle()
        #expect(node.logged.map(\.count) == [1])
    }

    @Test(arguments: [true, false]) func aNodeWithoutALeaderDoesNotAskForFinalization(isProxy: Bool) throws {
        let node = try TestNode(version: .v2)
        (node.isLeader, node.knowsLeader) = (false, false)
        #expect(try TestConnection(node, isProxy: isProxy).run("RPUSH a 1") == ["noLeader"])
    }

    @Test func aStaleVersionCacheRefusesNothing() throws {
        let node = try TestNode(version: .v3)
        node.knownVersion = .v2
        #expect(
            try TestConnection(node).run("RPUSH a 1|GETDEL a|LLEN a").map { $0.prefix(9) } == ["1", "WRONGTYPE", "1"])
    }

    @Test func getdelIsLoggedWithReleasedTagsAtVersion2() throws {
        let node = try TestNode(version: .v2)
        #expect(try TestConnection(node).run("SET a 1|GETDEL a|GET a") == ["OK", "1", "nil"])
        #expect(node.logged.count == 2 && !node.logged[1].traits.contains(.guardsNext))
    }

    @Test(arguments: [ClusterVersion.v3, .v4]) func watchSeesAKeyThatWasCreatedAndDeleted(version: ClusterVersion)
        throws
    {
        let node = try TestNode(version: version)
        let watcher = TestConnection(node)
        try watcher.run("WATCH a")
        try TestConnection(node).run("SET a 1|DEL a")
        #expect(try watcher.run("MULTI|SET a 2|EXEC").last == "nil")
    }

    @Test(arguments: [(ClusterVersion.v2, "notLeader", 0), (.v3, "nil", 1), (.v4, "nil", 1)])
    func followersReadOnlyAfterReadonly(version: ClusterVersion, reply: String, reads: Int) throws {
        let node = try TestNode(version: version)
        node.isLeader = false
        #expect(
            try TestConnection(node).run("GET a|READONLY|GET a|SET a 1") == ["notLeader", "OK", reply, "notLeader"])
        #expect(node.followerReads == reads)
    }

    @Test func aFencedShardServesNothingAndCutsTheBatch() throws {
        let node = try TestNode()
        node.fencedShard = 1
        let replies = try TestConnection(node).run("SET b 1|SET a 1|SET c 1|GET a|EVAL GET,a 1 a")
        #expect(replies == ["OK", "wrongGroup", "OK", "wrongGroup", "wrongGroup"])
        #expect(errors(try node.request(put)).map(\.code) == [.wrongGroup] && node.logged.map(\.count) == [1, 1])
    }

    @Test func aFrozenShardEndsTheBatch() throws {
        let node = try TestNode()
        try node.apply(GroupCommand.freeze(.init(shard: 1, epoch: 2), to: 8).encoded)
        #expect(try TestConnection(node).run("INCR b|INCR a|INCR b|GET b") == ["1", "busy", "busy", "1"])
    }

    @Test func aFullDiskAcceptsOnlyDeletes() throws {
        let node = try TestNode()
        try node.put("a", "1")
        try node.reportSpace(.removalsOnly)
        let replies = try TestConnection(node).run("DEL a|SET a 1|EVAL SET,a,1 1 a|EVAL GET,a 1 a")
        #expect(replies == ["1", "noSpace", "noSpace", "nil"])
    }

    @Test func expiredAndForeignRequestsAreNotLogged() throws {
        let node = try TestNode()
        #expect(errors(try node.request(put, from: Caller(origin: .unknown, deadline: 5) { 5 })) == [.dropped])
        #expect(errors(try node.request(KvRequest(id: 1, cluster: 99, put.operation))) == [.anotherCluster])
        #expect(node.logged.isEmpty)
    }

    @Test func clientsCannotSendScriptEffectsOrUnloggableRows() throws {
        let node = try TestNode()
        try TestConnection(node).run("EVAL SET,a,1 1 a")
        let set = TypedCommand(try #require(CommandSpec.named("set")), [[1], [1]])
        for command in [node.logged[0].first.commands[0], set] {
            #expect(errors(try node.request(request(command))).map(\.code) == [.invalidArgument])
        }
        #expect(node.logged.count == 1)
    }

    @Test func onlyANodeActsForAUser() throws {
        let mask = SessionMask(high: 1, low: 1)
        let changes: [AuthChange] = [
            .addUser("root", nil, roles: ["admin"], mask), .addUser("guest", nil, roles: [], mask), .setEnabled(true),
        ]
        let node = try TestNode()
        let policy = try changes.reduce(AuthPolicy()) { try $0.applying($1) }
        node.authorizer = Authorizer(
            policy, isConfirmed: true, listener: .init(requiresTLS: true, allowsAnonymous: false))
        for (sender, user, isAllowed) in [
            (Principal.node, "root", true), (.node, "guest", false), (.user("guest"), "root", false),
        ] {
            var request = put
            request.onBehalfOf = user
            #expect(
                (try node.request(request, from: Caller(sender, origin: .unknown)) == [.written(.put)]) == isAllowed)
        }
    }

    @Test func onlyANodeNamesTheOriginOfASession() throws {
        let node = try TestNode()
        node.authorizer = Authorizer(
            AuthPolicy(), isConfirmed: true, listener: .init(requiresTLS: true, allowsAnonymous: true))
        for (number, sender) in [Principal.node, .anonymous].enumerated() {
            let stamp = SessionStamp(
                token: Array(repeating: UInt8(number), count: 16), end: node.wallTime + 9_000, sequence: 1,
                lowestUnanswered: 1)
            var request = KvRequest(id: 0, .write(key: bytes("b"), .put(value: []), stamp))
            request.sessionOrigin = 0
            #expect(try node.request(request, from: Caller(sender, origin: SessionOrigin(7))) == [.written(.put)])
        }
        let listed = try node.request(KvRequest(id: 0, .listSessions(KvSessionQuestion(shard: 0))))
        guard case .sessions(let sessions, _, _)? = listed.first else { throw KvError(.internal, "\(listed)") }
        #expect(sessions.map(\.origin.rawValue) == [0, 7])
    }

    @Test func aForwardedWriteKeepsItsSessionNumberAcrossRetries() throws {
        let node = try TestNode()
        node.isLeader = false
        try TestConnection(node, isProxy: true).run("INCR a|INCR b")
        let request = try #require(node.forwarded.first).request
        var state = ClientState(attemptPatience: .seconds(1), sessionLifetime: .seconds(60), seed: 1)
        state.routes.adopt(
            ShardMap(
                number: 1, clusterID: node.clusterID, groups: [7: .init(addresses: ["x:1"])],
                shards: [.init(gid: 7, epoch: 1)]))
        var call = request.call(now: .zero, timeoutMax: .seconds(10))
        try #require(call.begin(&state, now: .zero, wall: node.wallTime) == .openSession)
        let first = call.opened(Array(repeating: 1, count: 16), &state, now: .zero)
        _ = call.heard(.lost, &state, now: .zero)
        let leader = try TestNode()
        for case .ask(let ask) in [first, call.woken(&state, now: .seconds(1))] {
            let results = try leader.request(call.request(ask, request.attempt(in: ask.stamp)))
            #expect(results == [.transacted(KvOutcome([.number(1), .number(1)], time: node.wallTime))])
        }
        #expect(leader.logged.count == 2)
    }

    @Test(arguments: [(KvError.Code.notLeader, 1), (.busy, 1), (.outcomeUnknown, 0)])
    func onlyAWriteThatWasNotExecutedIsForwarded(code: KvError.Code, forwarded: Int) throws {
        let node = try TestNode()
        node.proposalError = KvError(code, "")
        TestConnection(node, isProxy: true).send("INCR a")
        try node.step()
        #expect(node.forwarded.count == forwarded)
    }

    @Test func aLeaderForwardsPopsToGiveThemASession() throws {
        let node = try TestNode()
        TestConnection(node, isProxy: true).send("LPOP a")
        #expect(node.forwarded.count == 1 && node.tasks.isEmpty)
    }
}
