internal import FlotillaAuth
internal import FlotillaPipeline
internal import FlotillaRESP
internal import FlotillaTelemetry
internal import Keyspace
internal import NIOCore
internal import RaftHost
internal import Synchronization

extension RedisConnection: ConnectionDelegate {
    func perform(_ task: NodeTask, number: Int, _ mailbox: Mailbox) -> RESPValue? {
        let handler = ServerCommandHandler(
            service, client: id, scheduler.caller, scheduler.conversation.database, budget)
        func later(_ body: @escaping @Sendable () async -> RESPValue) -> RESPValue? {
            let replies = scheduler.replies
            let version = number < replies.nextNumber ? replies[number].version : scheduler.conversation.version
            Task { handler.post(await body().preencoded(version: version), number: number, to: mailbox) }
            return nil
        }
        switch task {
        case .query(let question):
            // The commands of this turn are not recorded yet.
            if case .clients = question { stateChanged(commands: 0, onlyLastCommand: false) }
            return handler.immediateReply(to: question) ?? later { await handler.reply(to: question) }
        case .complete(let reply, let questions, let messages):
            return later { await handler.complete(reply, questions, messages) }
        case .refuse(let error, let slot):
            let redirector = Redirector(service: service)
            return redirector.cachedReply(to: error, slot: slot)
                ?? later { await redirector.reply(to: error, slot: slot) }
        case .kill(let filter):
            var query = ClientQuery(filter, by: id)
            let local = service.meters.clients.execute(query, asker: id)
            if local[id] != nil { scheduler.isEnding = true }
            // A peer may be this node under another address.
            query.exceptID = id
            return later { [query, service] in
                let count = await service.caches.clusterClients(query, local: local).count
                return !filter.isOldStyle ? .integer(count) : count == 0 ? .error("ERR No such client") : .ok
            }
        case .logIn(let credentials):
            let shared = credentials?.user == RedisLogin.defaultUser ? service.passwordHash : nil
            service.access.logIn(credentials, sharedPassword: shared, over: identity ?? .plaintext, from: address) {
                mailbox.finishLogin(number, $0)
            }
            return nil
        }
    }

    func publish(_ commands: [PendingPublication], done: @escaping @Sendable ([RESPValue]) -> Void) {
        let handler = ServerCommandHandler(
            service, client: id, scheduler.caller, scheduler.conversation.database, budget)
        Task { done(await handler.publish(commands)) }
    }

    func setSubscribed(_ isSubscribed: Bool, to topic: Topic, _ mailbox: Mailbox) {
        service.broker.set(mailbox, isSubscribed: isSubscribed, to: topic)
    }

    func setTimer(milliseconds: UInt64?, _ fire: @escaping @Sendable () -> Void) {
        blockingTimer?.cancel()
        blockingTimer = milliseconds.map { channel.eventLoop.scheduleTask(in: .milliseconds(Int64($0)), fire) }
    }

    func stateChanged(commands: Int, onlyLastCommand: Bool) {
        service.meters.commands.add(UInt64(commands))
        let (now, command) = (HostClock.monotonic(), scheduler.conversation.lastCommand)
        record.state.withLock { client in
            (client.heardAt, client.command) = (now, command)
            if !onlyLastCommand { client.note(scheduler.conversation) }
        }
    }

    /// Logs the last command's name. Its arguments may hold secrets.
    func audit(_ event: Conversation.AuditEvent) {
        let (action, user) = (scheduler.conversation.lastCommand, scheduler.conversation.login.principal)
        switch event {
        case .adminCommand: service.access.audit.action(action, by: user, from: address, result: "permitted")
        case .denied: service.access.audit.denied(action, to: user, from: address)
        case .failedLogin:
            service.access.audit.failedLogin(of: RedisLogin.defaultUser, from: address, reason: "wrong password")
        }
    }
}
