internal import Bytes
public import FlotillaAuth
public import FlotillaDataModel
public import Keyspace

/// What has been said on one connection, and what becomes of the next command. Pure: whoever has the socket and the node carries
/// out what it asks for.
public struct Conversation: Sendable {
    /// A transaction that is read back command by command.
    public struct Reading: Sendable {
        private enum Form {
            case command(CommandPlan.Formatter, RedisDatabase)
            indirect case whole(@Sendable (CommandOutcome) -> RESPValue, [Int: NodeQuestion])
        }

        private let form: Form

        /// Most are such, and take no memory.
        fileprivate init(_ reply: @escaping CommandPlan.Formatter, in database: RedisDatabase) {
            form = .command(reply, database)
        }
        fileprivate init(
            asking questions: [Int: NodeQuestion], _ whole: @escaping @Sendable (CommandOutcome) -> RESPValue
        ) {
            form = .whole(whole, questions)
        }

        /// For the node, once a transaction has been carried out: by the places in its list that their answers take.
        public var questions: [Int: NodeQuestion] { if case .whole(_, let questions) = form { questions } else { [:] } }

        public func callAsFunction(_ outcome: CommandOutcome) -> RESPValue {
            self(outcome.answers[...], time: outcome.time)
        }

        public func callAsFunction(_ results: ArraySlice<CommandResult>, time: UInt64) -> RESPValue {
            switch form {
            case .command(let reply, let database): RESPValue(reply(results, time), in: database)
            case .whole(let reading, _): reading(CommandOutcome(Array(results), time: time))
            }
        }
    }

    public enum Turn: Sendable {
        case say(RESPValue)
        /// Nothing is answered.
        case silence
        /// - Parameter stamp: with which it may be sent again, if its client has said so.
        case take(Transaction, SessionStamp?, Reading)
        /// Transactions that have nothing to do with each other, and are answered as one. Only where a node answers for all keys.
        case scatter([Part], Reading)
        /// The keys as they are now are to be told with `watches`.
        case watch(Transaction)
        case ask(NodeQuestion)
        /// Verify the credentials (`nil`: malformed), then call `finishLogin`.
        case logIn(Credentials?)
        /// A transaction without keys, of which only the questions are left to be answered.
        case complete(Reading)
        /// Others' connections end, and perhaps this one behind the answer.
        case kill(ClientFilter)
        /// The last answer, if there is one, and then the connection ends.
        case end(RESPValue?)

        /// Of the keys and values that it has.
        public var payloadBytes: Int {
            switch self {
            case .take(let transaction, _, _), .watch(let transaction): transaction.payloadBytes
            case .scatter(let parts, _): parts.reduce(0) { $0 + $1.transaction.payloadBytes }
            case .say, .silence, .ask, .logIn, .complete, .kill, .end: 0
            }
        }
    }

    /// What a command asks for in one slot, and the places of its answers among those of the whole command.
    public struct Part: Sendable {
        public var transaction: Transaction
        public var places: [Int]
    }

    /// Commands of one transaction at most.
    private static let queueMax = Limits.transactionStepsMax
    /// Each may have a long answer.
    private static let questionsMax = 64
    private static let queueBytesMax = 2 * Limits.valueBytesMax

    private struct Queued: Sendable {
        var steps: Int
        var reading: Reading
    }

    private struct QueuedTransaction: Sendable {
        var steps: [any KeyCommand] = []
        var commands: [Queued] = []
        var questions: [Int: NodeQuestion] = [:]
        var bytes = 0
        /// They are among `questions`, but have short replies.
        var publications: Int = 0
        /// A command was refused as it came: nothing will be carried out.
        var isBroken = false
        /// Checked again at `EXEC`.
        var permissions: Set<Permission> = []
    }

    package enum AuditEvent: Sendable { case adminCommand, denied, failedLogin }

    public let id: Int64
    package var login: RedisLogin
    package var scripts: (any ScriptStore)?
    package var cursors: (any ScanCursorStore)?
    /// Other nodes may have a script or cursor that this one lacks.
    package var sharesCaches: Bool = false
    /// Seeds commands such as `SPOP`. The connection starts it at a random number.
    package var seed: UInt64 = 0
    package var subscriptions: Subscriptions = Subscriptions()
    /// Set by a command that belongs in the audit log. The connection clears it.
    package var auditEvent: AuditEvent?
    /// The options of a `HELLO` whose password is being verified.
    private var pendingHello: (version: Int, name: [UInt8]?)?
    /// 2 or 3.
    public private(set) var version = 2
    public private(set) var name: [UInt8] = []
    public private(set) var library: (name: [UInt8], version: [UInt8]) = ([], [])
    public private(set) var lastCommand = ""
    private var transaction: QueuedTransaction?
    private var guards: [KeyGuard] = [] {
        didSet { if guards.isEmpty { guardBytes = 0 } }
    }
    private var guardBytes: Int = 0
    private var replies = ConnectionTurn.Replies.on
    /// This command says itself whether it is answered.
    private var decidesReplies = false
    /// The last command that was looked up: mostly the next one is the same.
    private var latest: (word: [UInt8], command: Command)?
    /// Of the next command, if it writes.
    private var stamp: SessionStamp?
    /// This command has said it.
    private var isNumbering = false
    /// The client would cache the reply of the next command or transaction. It pipelines that behind `CLIENT CACHING`
    /// and ignores the refusal, so the read must fail too.
    private var wouldCache: Bool = false
    /// The node answers for the keys of all others too.
    package let isProxied: Bool
    /// The connection is to a Sentinel port, which has no keys and only its own channels.
    package var isSentinel: Bool = false

    public private(set) var database: RedisDatabase
    /// Set by `READONLY`.
    public private(set) var allowsFollowerReads: Bool = false
    /// The role that `HELLO` reports.
    package var isReplica: @Sendable () -> Bool = { false }

    public init(id: Int64, password: [UInt8]?, isProxied: Bool = false, isStandalone: Bool = false) {
        self.id = id
        self.isProxied = isProxied || isStandalone
        database = isStandalone ? RedisDatabase.standalone[0] : .keyspace
        login = RedisLogin(sharedPassword: password)
    }

    /// Nobody has to say a password any more.
    public var isKnown: Bool { login.rights != nil }

    /// A `GET` would be read and answered, and change nothing here but `lastCommand`.
    public var takesGetsPlainly: Bool {
        isKnown && transaction == nil && replies == .on && stamp == nil && subscriptions.isEmpty && !wouldCache
            && !isSentinel
    }

    /// The same as `hear` for a `GET`, without the table lookup. Requires `takesGetsPlainly`.
    public mutating func decodeGet(_ key: [UInt8]) -> Turn {
        lastCommand = "get"
        let transaction = Transaction(get: database.storedKey(key), form: .transaction)
        return .take(transaction, nil, Reading(CommandPlan.firstResult, in: database))
    }

    /// `nil` outside `MULTI`.
    package var queued: (commands: Int, bytes: Int)? { transaction.map { ($0.commands.count, $0.bytes) } }

    /// Of what it keeps until a transaction is carried out.
    public var heldBytes: Int { (transaction?.bytes ?? 0) + subscriptions.heldBytes + guardBytes }

    /// - Parameter words: the command's name and arguments; at least the name.
    /// - Returns: what becomes of it, and whether its client wants no answer.
    public mutating func hear(_ words: [[UInt8]]) -> (turn: Turn, isMuted: Bool) {
        process { $0.understand(words) }
    }

    /// Refuses a command that the decoder has discarded.
    public mutating func reject(_ error: ProtocolError) -> (turn: Turn, isMuted: Bool) {
        process { $0.refuse(.error("ERR \(error.message)")) }
    }

    private mutating func process(_ command: (inout Conversation) -> Turn) -> (turn: Turn, isMuted: Bool) {
        let before = replies
        (isNumbering, decidesReplies) = (false, false)
        let turn = command(&self)
        // A number is for the next command, whatever becomes of it, or for the transaction that it is said in or before.
        if transaction == nil, !isNumbering { stamp = nil }
        if wouldCache, transaction == nil, lastCommand != "client|caching" { wouldCache = false }
        if decidesReplies { return (turn, false) }
        // Holds for one command.
        if before == .skip { replies = .on }
        // As in Redis, the confirmations of subscriptions are pushes, which are never muted.
        if case .say(.push) = turn { return (turn, false) }
        return (turn, before != .on)
    }

    private mutating func understand(_ words: [[UInt8]]) -> Turn {
        var known: Command
        if let latest, latest.word == words[0] {
            known = latest.command
        } else {
            let name = words[0].lowercasedText
            // Somebody has a browser ask this port: what follows must not be taken for commands.
            if name == "post" || name == "host:" { return .end(nil) }
            guard let found = Command.all[name] else { return refuse(Self.unknown(words)) }
            guard !isSentinel || SentinelView.commands.contains(name) else {
                return refuse(.error("ERR unknown command '\(name)' on a Sentinel port; use the host's Redis port"))
            }
            (known, latest) = (found, (words[0], found))
        }
        if !known.subcommands.isEmpty, words.count > 1 {
            guard let found = known.subcommands[words[1].uppercasedText] else {
                return refuse(
                    .error("ERR unknown subcommand '\(Self.text(words[1], 128))'. Try \(known.title) HELP."))
            }
            known = found
        }
        lastCommand = known.name
        guard known.spec.accepts(wordCount: words.count) else {
            guard known.name == "exec" else { return refuse(.error("ERR \(known.spec.arityError)")) }
            return abort(because: known.spec.arityError)
        }
        if let sentence = login.refusal(of: known.name, needing: known.permission) {
            if isKnown { auditEvent = .denied }
            return known.name == "exec" ? abort(because: sentence) : refuse(.error(sentence))
        }
        if version == 2, !subscriptions.isEmpty, let reply = subscriberReply(to: words) { return .say(reply) }
        if known.permission == .admin { auditEvent = .adminCommand }
        transaction?.permissions.insert(known.permission)
        // Where a command has several values, none is written if one can't be.
        guard words.allSatisfy({ $0.count <= Limits.valueBytesMax }) else {
            return refuse(.error("ERR \(CommandDecoder.valueTooLarge)"))
        }
        seed &+= 1
        let request = known.parse(words, in: database, scripts: scripts, seed: seed)
        if wouldCache, case .execute = request { return refuse(RESPValue(ReplyError.noCaching)) }
        if transaction != nil { return queue(request, of: known, words) }
        switch request {
        case .say(let answer): return .say(answer)
        case .ask(let question): return .ask(question)
        case .turn(let turn): return take(turn)
        case .execute(let plan):
            let reading = Reading(plan.reply, in: database)
            let transaction = Transaction(plan.commands, isAllOrNothing: plan.isAllOrNothing)
            if transaction.isInOneSlot { return take(transaction, reading) }
            guard isProxied, known.spec.flags.contains(.scatters) else { return .say(Self.crossSlot) }
            guard stamp == nil else { return .say(.error("ERR the keys of a numbered write must be in one slot")) }
            return keyDenial(transaction).map { .say($0) } ?? Self.scatter(plan.commands, reading)
        }
    }

    /// In RESP2, a subscriber could not tell ordinary replies from messages.
    private func subscriberReply(to words: [[UInt8]]) -> RESPValue? {
        if lastCommand == "ping", words.count <= 2 {
            return .array([.string("pong"), .bytes(words.dropFirst().first ?? [])])
        }
        if Subscriptions.allowedCommands.contains(lastCommand) { return nil }
        return .error(
            "ERR Can't execute '\(lastCommand)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
                + "allowed in this context")
    }

    /// The pipeline checks keys too. This earlier check keeps a command with several slots from taking partial effect.
    private func keyDenial(_ transaction: Transaction) -> RESPValue? {
        login.rights?.refusal(of: transaction).map { .refusal($0, slot: 0, other: nil) }
    }

    private mutating func take(_ transaction: Transaction, _ reading: Reading) -> Turn {
        .take(transaction, transaction.isRead ? nil : stamp, reading)
    }

    private static func scatter(_ steps: [any KeyCommand], _ reading: Reading) -> Turn {
        var places: [Int: [Int]] = [:]
        for (place, step) in steps.enumerated() { places[Slot.of(step.key), default: []].append(place) }
        let parts = places.sorted { $0.key < $1.key }.map { _, places in
            Part(transaction: Transaction(places.map { steps[$0] }), places: places)
        }
        // Before any part is carried out.
        if let flaw = parts.lazy.compactMap(\.transaction.validationError).first { return .say(.error("ERR \(flaw)")) }
        return .scatter(parts, reading)
    }

    private static let crossSlot = RESPValue.error("CROSSSLOT Keys in request don't hash to the same slot")

    private static func text(_ bytes: [UInt8], _ limit: Int) -> String {
        String(decoding: bytes.prefix(limit), as: UTF8.self)
    }

    private static func unknown(_ words: [[UInt8]]) -> RESPValue {
        var arguments = ""
        for word in words.dropFirst() where arguments.utf8.count < 128 {
            arguments += "'\(text(word, 128 - arguments.utf8.count))' "
        }
        return .error("ERR unknown command '\(text(words[0], 128))', with args beginning with: \(arguments)")
    }

    /// A command that isn't even queued breaks the transaction that it was to be part of.
    private mutating func refuse(_ answer: RESPValue) -> Turn {
        transaction?.isBroken = true
        return .say(answer)
    }

    /// An `EXEC` that is refused has ended the transaction all the same.
    private mutating func abort(because reason: String) -> Turn {
        (transaction, guards) = (nil, [])
        return .say(.error("EXECABORT Transaction discarded because of: \(reason)"))
    }

    // MARK: - The connection

    private mutating func take(_ turn: ConnectionTurn) -> Turn {
        switch turn {
        case .quit: return .end(.ok)
        case .reset:
            // What was to be skipped is: this answer.
            decidesReplies = replies != .skip
            (transaction, guards, name, version, replies, stamp) = (nil, [], [], 2, .on, nil)
            login.reset()
            subscriptions.removeAll()
            allowsFollowerReads = false
            if database.isStandalone { database = RedisDatabase.standalone[0] }
            return .say(.text("RESET"))
        case .hello(let options): return hello(options)
        case .authenticate(let user, let given): return authenticate(user, given)
        case .select(let selected):
            database = selected
            return .say(.ok)
        case .followerReads(let isAllowed):
            allowsFollowerReads = isAllowed
            return .say(.ok)
        case .subscribe(let kind, let names):
            return .say(subscriptions.subscribe(kind, names, rights: isSentinel ? .unrestricted : login.rights))
        case .unsubscribe(let kind, let names): return .say(subscriptions.unsubscribe(kind, names))
        case .whoAmI: return .say(.string(login.userName))
        case .listUsers(let withRules): return .say(login.users(withRules: withRules))
        case .clientID: return .say(.integer(id))
        case .number(let stamp):
            self.stamp = stamp
            isNumbering = true
            return .say(.ok)
        case .name: return .say(name.isEmpty ? .null : .bytes(name))
        case .setName(let name):
            self.name = name
            return .say(.ok)
        case .setInfo(let field, let value):
            if field == "LIB-NAME" { library.name = value } else { library.version = value }
            return .say(.ok)
        case .replies(let replies):
            decidesReplies = true
            // Who wants no answers wants none after the next command either.
            if replies != .skip || self.replies != .off { self.replies = replies }
            return replies == .on ? .say(.ok) : .silence
        case .cacheNext:
            wouldCache = true
            return .say(RESPValue(ReplyError.noCaching))
        case .kill(let filter):
            if let user = filter.user, !login.hasUser(user) {
                return .say(RESPValue(ReplyError("ERR No such user '\(user)'")))
            }
            return .kill(filter)
        case .multi:
            guard transaction == nil else { return .say(.error("ERR MULTI calls can not be nested")) }
            transaction = QueuedTransaction()
            return .say(.ok)
        case .discard:
            guard transaction != nil else { return .say(.error("ERR DISCARD without MULTI")) }
            (transaction, guards) = (nil, [])
            return .say(.ok)
        case .exec: return exec()
        case .unwatch:
            guard transaction == nil else { return queue(.ok) }
            guards = []
            return .say(.ok)
        case .watch(let keys):
            guard transaction == nil else { return .say(.error("ERR WATCH inside MULTI is not allowed")) }
            guard keys.count <= Self.guardsMax else { return .say(watchNothing()) }
            let steps = keys.map { GetString($0) }
            guard Transaction(steps).isInOneSlot else { return .say(Self.crossSlot) }
            return .watch(Transaction(steps))
        }
    }

    private mutating func authenticate(_ user: [UInt8]?, _ password: [UInt8]) -> Turn {
        if login.usesVerifier {
            return .logIn(Credentials(user: user ?? Array(RedisLogin.defaultUser.utf8), password: password))
        }
        guard let refusal = login.checkSharedPassword(user, password) else { return .say(greet()) }
        (pendingHello, auditEvent) = (nil, .failedLogin)
        return .say(refusal)
    }

    /// Returns the reply to `AUTH` or `HELLO`. A failed login keeps the previous user.
    package mutating func finishLogin(_ result: Result<Principal, KvError>) -> RESPValue {
        switch result {
        case .success(let principal):
            login.logIn(as: principal)
            return greet()
        case .failure(let error):
            pendingHello = nil
            if error == Credentials.rejection { return RedisLogin.wrongPassword }
            return .error("\(error.denial == nil ? "LOADING" : "WRONGPASS") \(error)")
        }
    }

    private mutating func hello(_ options: ConnectionTurn.Hello) -> Turn {
        guard isKnown || options.login != nil else {
            return .say(
                .error(
                    "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH "
                        + "<user> <pass> option can be used to authenticate the client and select the RESP protocol version "
                        + "at the same time"))
        }
        pendingHello = (options.version ?? version, options.name)
        guard let (user, password) = options.login else { return .say(greet()) }
        return authenticate(user, password)
    }

    /// Completes a pending `HELLO`, or returns the reply to `AUTH`.
    private mutating func greet() -> RESPValue {
        guard let hello = pendingHello.take() else { return .ok }
        (version, name) = (hello.version, hello.name ?? name)
        return .map([
            .string("server"), .string("redis"), .string("version"), .string(Self.redisVersion), .string("proto"),
            .integer(version), .string("id"), .integer(id), .string("mode"),
            .string(isSentinel ? "sentinel" : isProxied ? "standalone" : "cluster"), .string("role"),
            .string(isReplica() ? "replica" : "master"), .string("modules"), .array([]),
        ])
    }

    /// The one whose commands and errors these are: clients choose by it what they may say.
    public static let redisVersion = "7.0.15"

    // MARK: - Transactions

    /// Handles a command after `MULTI`. As in Redis, an invalid argument is reported by `EXEC`.
    private mutating func queue(_ request: Command.Request, of command: Command, _ words: [[UInt8]]) -> Turn {
        if case .ask(let question) = request, let plan = question.keyspacePlan(in: database, cursors: cursors) {
            return queue(.execute(plan), of: command, words)
        }
        switch request {
        case .say(let answer) where command.name != "hello": return queue(answer)
        case .execute(let plan):
            let own = Transaction(plan.commands)
            if let error = own.isInOneSlot ? keyDenial(own) : Self.crossSlot { return refuse(error) }
            return queue(plan.nestedCommands, Reading(plan.reply, in: database))
        case .ask(let question) where !question.goesThroughKeys:
            if case .publish(let publication) = question {
                if let denial = publication.refusal(by: login.rights) { return refuse(denial) }
                transaction?.publications += 1
            }
            let bytes = words.reduce(0) { $0 + $1.count + 16 }
            return queue([], keeping: bytes, asking: question, Reading(asking: [:]) { _ in .null })
        case .turn(let turn) where turn.isTakenInTransaction: return take(turn)
        case .turn(.followerReads(let isAllowed)):
            allowsFollowerReads = isAllowed
            return queue(.ok)
        case .turn(.clientID): return queue(.integer(id))
        case .turn(.name): return queue(name.isEmpty ? .null : .bytes(name))
        case .say, .ask, .turn: return refuse(.error("ERR \(command.title) is not allowed in a transaction"))
        }
    }

    /// What is known already.
    private mutating func queue(_ answer: RESPValue) -> Turn {
        queue([], keeping: answer.payloadBytes, Reading(asking: [:]) { _ in answer })
    }

    /// - Parameter bytes: that `reading` keeps.
    private mutating func queue(
        _ steps: [any KeyCommand], keeping bytes: Int = 0, asking question: NodeQuestion? = nil,
        _ reading: Reading
    ) -> Turn {
        guard var open = transaction else { return .silence }
        // The only one who has its steps.
        transaction = nil
        open.steps += steps
        open.bytes += Transaction(steps).payloadBytes + bytes + 64
        open.questions[open.commands.count] = question
        open.commands.append(Queued(steps: steps.count, reading: reading))
        defer { transaction = open }
        guard open.commands.count <= Self.queueMax, open.bytes <= Self.queueBytesMax,
            open.questions.count - open.publications <= Self.questionsMax
        else {
            open = QueuedTransaction(isBroken: true)
            return .say(
                .error(
                    "ERR the transaction is too large; it has at most \(Self.queueMax) commands, \(Self.questionsMax) of them "
                        + "about the server, and 16 MiB; split it, or use a pipeline without MULTI"))
        }
        return .say(.text("QUEUED"))
    }

    private mutating func exec() -> Turn {
        guard let open = transaction else { return .say(.error("ERR EXEC without MULTI")) }
        let guards = guards
        (transaction, self.guards) = (nil, [])
        if open.isBroken {
            return .say(.error("EXECABORT Transaction discarded because of previous errors."))
        }
        for permission in open.permissions {
            if let refusal = login.refusal(of: "exec", needing: permission) { return abort(because: refusal) }
        }
        let commands = open.commands
        let reading = Reading(asking: open.questions) { outcome in
            var place = 0
            return .array(
                commands.map { command in
                    let end = min(place + command.steps, outcome.answers.count)
                    defer { place = end }
                    return command.reading(outcome.answers[place..<end], time: outcome.time)
                })
        }
        guard let first = open.steps.first ?? guards.first.map({ GetString($0.key) }) else {
            return open.questions.isEmpty ? .say(reading(CommandOutcome([], time: 0))) : .complete(reading)
        }
        let whole: Transaction = Transaction(open.steps.isEmpty ? [first] : open.steps, guards: guards)
        guard whole.isInOneSlot else { return .say(Self.crossSlot) }
        return take(
            whole,
            Reading(asking: open.questions) { $0.answers.isEmpty ? .nullArray : reading($0) })
    }

    /// What the keys of `Turn.watch` have.
    ///
    /// - Returns: what the client hears. Beyond a bound nothing is watched.
    public mutating func watches(_ transaction: Transaction, _ outcome: CommandOutcome) -> RESPValue {
        var known = Set(guards.map(\.key))
        for (step, answer) in zip(transaction.commands, outcome.answers) {
            // What was watched before counts from then on.
            guard known.insert(step.key).inserted else { continue }
            var expected = KeyCondition.absent
            if case .value(let value, let end, let version) = answer {
                expected = version == 0 ? .unchanged(value, end: end) : .version(version)
            } else if let header = answer.header {
                expected = .version(header.version)
            }
            guards.append(KeyGuard(step.key, expected, absentSince: answer == .absent ? outcome.readVersion : 0))
        }
        if !guards.isEmpty { guardBytes = Transaction([], guards: guards).payloadBytes }
        return heldBytes <= Self.queueBytesMax && guards.count <= Self.guardsMax ? .ok : watchNothing()
    }

    private mutating func watchNothing() -> RESPValue {
        guards = []
        return .error("ERR WATCH limit exceeded; all keys were unwatched")
    }

    private static let guardsMax = 1_024
}
