package import FlotillaAuth
package import FlotillaDataModel
package import Keyspace

/// Runs scripts one at a time: Lua on a node, and a deterministic substitute in the simulator.
package protocol ScriptInterpreter {
    /// Executes a `redis.call`. An error that it throws ends the script, and `run` rethrows it.
    typealias Host = ([[UInt8]]) throws -> RESPValue

    /// Returns the error reply if the source does not compile.
    func check(_ source: [UInt8]) -> Reply?
    /// Throws a `CommandRefusal` if the script exceeds a limit.
    func run(_ call: ScriptCall, host: @escaping Host) throws -> Reply
    /// Throws if the running script has exceeded a limit. A `Host` must call it during long work.
    func checkLimits() throws
    /// The CPU time of the interpreter's thread.
    var cpuMilliseconds: UInt64 { get }
}

/// Decodes, authorizes and executes the commands that one script issues.
package final class ScriptSession {
    private static let notAllowed: RESPValue = .error("ERR This Redis command is not allowed from script")
    private static let readOnly: RESPValue = .error("ERR Write commands are not allowed from read-only scripts.")

    private let call: ScriptCall
    private let recorder: ScriptRecorder
    private let rights: Rights
    private let database: RedisDatabase
    private let cursors: (any ScanCursorStore)?
    private let slot: Int?
    private let reportedTime: UInt64
    private var messages: [Reply] = []
    private var messageBytes: Int = 0
    private var seed: UInt64
    /// The last permission error that the script has received.
    private var denial: KvError?

    /// - Parameter reportedTime: the time from which the remaining TTL of a stored key counts.
    package init(
        _ call: ScriptCall, _ recorder: ScriptRecorder, rights: Rights, reportedTime: UInt64, seed: UInt64,
        cursors: (any ScanCursorStore)? = nil
    ) {
        (self.seed, self.cursors) = (seed, cursors)
        (self.call, self.recorder, self.rights, self.reportedTime) = (call, recorder, rights, reportedTime)
        database = RedisDatabase.standalone.first { $0.prefix == call.keyPrefix } ?? .keyspace
        slot = call.hasSlot ? Slot.of(call.key) : nil
    }

    /// Attaches the published messages, which are sent after the script has committed.
    ///
    /// Throws if the script has failed after a permission error, so that its earlier writes are discarded.
    package func finish(_ reply: Reply) throws(KvError) -> Reply {
        if let denial, case .error = reply { throw denial }
        return messages.isEmpty ? reply : .list(.withMessages, [reply] + messages)
    }

    package func execute(_ words: [[UInt8]]) throws -> RESPValue {
        var found: Command? = Command.all[words[0].lowercasedText]
        if found?.subcommands.isEmpty == false, words.count > 1 { found = found?.subcommands[words[1].uppercasedText] }
        guard let command = found else { return .error("ERR Unknown Redis command called from script") }
        guard command.spec.accepts(wordCount: words.count) else {
            return .error("ERR Wrong number of args calling Redis command from script")
        }
        // The permission for `DBSIZE` is checked with its plan.
        guard command.group != "scripting", command.permission == .authenticated || command.name == "dbsize" else {
            return Self.notAllowed
        }
        seed &+= 1
        switch command.parse(words, in: database, scripts: nil, seed: seed) {
        case .say(let reply): return reply
        case .execute(let plan):
            return try execute(
                plan.nestedCommands, revealsExpiry: command.spec.flags.contains(.revealsExpiry), plan.reply)
        case .ask(.time):
            return .array([.string("\(recorder.now / 1_000)"), .string("\(recorder.now % 1_000 * 1_000)")])
        case .ask(.keys(let pattern)): return try keys(matching: Glob(pattern))
        case .ask(.publish(let publication)): return try publish(publication)
        case .turn(.select(database)): return .ok
        case .ask(let question):
            guard let plan = question.keyspacePlan(in: database, cursors: cursors) else { return Self.notAllowed }
            return try execute(plan.commands, revealsExpiry: false, plan.reply)
        case .turn: return Self.notAllowed
        }
    }

    private func execute(_ commands: [any KeyCommand], revealsExpiry: Bool, _ reply: CommandPlan.Formatter) throws
        -> RESPValue
    {
        let transaction: Transaction = Transaction(commands)
        guard transaction.slot == slot, transaction.isInOneSlot else {
            return .error("CROSSSLOT A script can access only the slot of its KEYS; use a {tag} or standalone mode")
        }
        if let error = transaction.validationError { throw CommandRefusal(message: error) }
        if let refusal = rights.refusal(of: transaction) {
            // Redis checks KEYS before a script starts, so no script expects to handle this error.
            let keys = commands.flatMap { $0.accesses?.map { $0.key } ?? [$0.key] }
            if Set(call.storedKeys).isSuperset(of: keys) { throw refusal }
            denial = refusal
            return .refusal(refusal, slot: 0, other: nil)
        }
        if call.isReadOnly, !transaction.writtenKeys.isEmpty { return Self.readOnly }
        let results: [CommandResult] = try recorder.execute(commands, revealsExpiry: revealsExpiry)
        guard revealsExpiry, let expiry = results.first?.header?.expiry,
            try recorder.storedExpiry(of: transaction.key) == expiry
        else { return RESPValue(reply(results[...], recorder.now), in: database) }
        return RESPValue(reply(results[...], max(recorder.now, min(reportedTime, expiry - 1))), in: database)
    }

    private func keys(matching pattern: Glob) throws -> RESPValue {
        let command = TypedCommand(.listKeys, [database.storedKey(pattern.prefix)])
        let listed = try execute([command], revealsExpiry: false, CommandPlan.firstResult)
        guard case .array(let keys) = listed else { return listed }
        return .array(
            try keys.filter { key in
                try recorder.checkInterruption()
                return if case .bytes(let name) = key { pattern.matches(name) } else { false }
            })
    }

    private func publish(_ publication: Publication) throws -> RESPValue {
        if call.isReadOnly { return Self.readOnly }
        if let refusal = publication.refusal(by: rights) {
            denial = rights.denial("may not publish to a channel that the script uses")
            return refusal
        }
        messageBytes += publication.channel.count + publication.payload.count + 256
        guard messageBytes <= Limits.valueBytesMax else {
            throw CommandRefusal.scriptLimit("\(Limits.valueBytesMax) bytes of messages")
        }
        messages.append(
            .array([.bytes(publication.channel), .bytes(publication.payload), .integer(publication.isSharded ? 1 : 0)]))
        // The number of receivers is unknown before the commit.
        return .integer(0)
    }
}

extension Publication {
    /// The messages that scripts have attached to their results.
    package static func attached(to results: ArraySlice<CommandResult>) -> [Publication] {
        var found: [Publication] = []
        for result in results {
            guard case .encodedReply = result else { continue }
            for case .list(_, let parts) in result.messages where parts.count == 3 {
                found.append(
                    Publication(
                        channel: parts[0].contents, payload: parts[1].contents, isSharded: parts[2] == .integer(1)))
            }
        }
        return found
    }
}
