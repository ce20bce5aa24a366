internal import FlotillaAuth
internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaScripting
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Executes one command that concerns the node or a whole database.
final class ServerCommandHandler: Sendable {
    private let service: RedisService
    private let client: Int64
    private let caller: Caller
    private let database: RedisDatabase
    private let budget: AnswerLoad
    private let state: Mutex<(chargedBytes: Int, isOutcomeUnknown: Bool)> = Mutex((0, false))

    init(_ service: RedisService, client: Int64, _ caller: Caller, _ database: RedisDatabase, _ budget: AnswerLoad) {
        (self.service, self.client, self.caller, self.database, self.budget) = (
            service, client, caller, database, budget
        )
    }

    func post(_ reply: RESPValue, number: Int, to mailbox: Mailbox) {
        let (bytes, isLast) = state.withLock { $0 }
        mailbox.finish(number, reply, bytes: bytes, isLast: isLast)
    }

    /// Returns `nil` if the command needs the disk, other nodes or much time.
    func immediateReply(to question: NodeQuestion) -> RESPValue? {
        switch question {
        case .time:
            let now = HostClock.wall()
            return .array([.string("\(now / 1_000)"), .string("\(now % 1_000 * 1_000)")])
        case .replicas: return .integer(service.quorum - 1)
        case .clients(.own): return .lines(service.meters.clients.execute(ClientQuery(.own, by: client))[client] ?? "")
        case .slowLog(let question): return service.meters.answer(question)
        case .sentinel(let query):
            guard let discovery = service.discovery, service.isProxy else {
                return .error("ERR SENTINEL needs a managed host in standalone or proxy mode")
            }
            return discovery.view(isSentinelPort: service.isSentinel).reply(to: query)
        case .role where service.isSentinel: return SentinelView.role
        case .newSession:
            let token = (0..<SessionStamp.tokenBytes).map { _ in UInt8.random(in: .min ... .max) }
            return .string(SessionToken.text(token, end: HostClock.wall() + SessionToken.lifetime))
        default: return nil
        }
    }

    func complete(_ reply: RESPValue, _ questions: [Int: NodeQuestion], _ messages: [Publication]) async -> RESPValue {
        _ = await service.broker.publish(messages)
        guard case .array(var replies) = reply else { return reply }
        for (index, question) in questions.sorted(by: { $0.key < $1.key }) {
            replies[index] = await self.reply(to: question)
            do { try charge(replies[index].payloadBytes) } catch { replies[index] = RESPValue(error) }
        }
        return .array(replies)
    }

    func publish(_ commands: [PendingPublication]) async -> [RESPValue] {
        let denials = commands.map { $0.reply == nil ? denial(of: $0.messages[0]) : nil }
        var receivers = await service.broker.publish(zip(commands, denials).flatMap { $1 == nil ? $0.messages : [] })[
            ...]
        return zip(commands, denials).map { command, denial in
            if let denial { return denial }
            defer { receivers.removeFirst(command.messages.count) }
            return command.reply ?? .integer(receivers.first ?? 0)
        }
    }

    private func denial(of publication: Publication) -> RESPValue? {
        do { return publication.refusal(by: try service.access.authorizer.keyRights(of: caller.principal)) } catch {
            return .refusal(error, slot: 0, other: nil)
        }
    }

    func reply(to question: NodeQuestion) async -> RESPValue {
        do { return try await execute(question) } catch let error as KvError {
            if error == GatewayState.starting { return .error("LOADING \(error.message)") }
            // There is no slot to redirect.
            guard error.code != .notLeader else {
                return .error("ERR this node leads no shards now; ask the masters that CLUSTER SLOTS names")
            }
            if error.code == .outcomeUnknown { state.withLock { $0.isOutcomeUnknown = true } }
            return .refusal(error, slot: 0, other: nil)
        } catch { return RESPValue(error) }
    }

    private func charge(_ bytes: Int) throws {
        guard !budget.isFull else { throw ReplyError("OOM the client memory budget is exhausted; retry later") }
        budget.add(bytes)
        state.withLock { $0.chargedBytes += bytes }
    }

    private func execute(_ question: NodeQuestion) async throws -> RESPValue {
        let (info, keys) = (ServerInfo(service: service), KeyScanner(service, caller, database))
        switch question {
        case .time, .replicas, .slowLog, .newSession, .sentinel: return immediateReply(to: question) ?? .null
        case .publish(let publication):
            if let denial = denial(of: publication) { return denial }
            try charge(publication.payload.count)
            return .integer(await service.broker.publish([publication])[0])
        case .subscribers(let query):
            let broker = service.broker
            return query.reply(service.isProxy ? await broker.clusterCounts(query) : broker.localCounts(query))
        case .checkScript(let source):
            let name = ScriptCache.name(of: source)
            guard case .error(let text)? = await service.pipeline.compile(script: source) else {
                await service.caches.broadcast(.store(scripts: [source]))
                return .string(name)
            }
            service.caches.scripts.remove(name)
            return .error(text)
        case .flushScripts:
            await service.caches.broadcast(.flushScripts)
            return .ok
        case .fetch(let miss):
            await service.caches.fetch(miss)
            return .ok
        case .keysInSlot where service.isStandalone, .cluster where service.isStandalone:
            return .error("ERR This instance has cluster support disabled")
        case .clients(let choice):
            let query = ClientQuery(choice, by: client)
            let lines = await service.caches.clusterClients(query, local: service.meters.clients.execute(query))
            return .lines(lines.sorted { $0.key < $1.key }.map(\.value).joined())
        case .cluster(let question): return try await info.cluster(question)
        case .role: return await info.replication(listsFollowers: true).role
        case .info(let sections): return .lines(try await info.collect(sections, for: caller.principal).text(sections))
        case .configuration(let patterns): return info.configuration(patterns)
        case .setNotifications(let flags):
            do { try await service.notifier.configure(flags) } catch {
                return .error("ERR CONFIG SET was not confirmed by the controller: \(reason(of: error))")
            }
            return .ok
        case .size:
            // A count reveals no keys, so the caller needs no right to read.
            return .integer(try await KeyScanner(service, Caller(.node, origin: caller.origin), database).count())
        case .randomKey: return try await keys.randomKey().map { .bytes($0) } ?? .null
        case .keys(let pattern): return .array(try await keys.list(matching: Glob(pattern), charge: charge))
        case .scan(let cursor, let pattern, let count, let type):
            return try await keys.scan(
                cursor, matching: pattern.map(Glob.init), count: count, type: type, charge: charge)
        case .keysInSlot(let slot, let limit):
            let found = try await keys.list(inSlot: slot, limit: limit ?? .max, charge: charge)
            return limit == nil ? .integer(found.count) : .array(found)
        case .flush(let all):
            guard service.backend.options.respFlush else {
                return .error("NOPERM flushing is disabled; start the node with --resp-flush to allow it")
            }
            var stepStart = HostClock.nanoseconds()
            for database in all && service.isStandalone ? RedisDatabase.standalone : [database] {
                try await KeyScanner(service, caller, database).deleteAll(stepStart: &stepStart)
            }
            return .ok
        }
    }
}
