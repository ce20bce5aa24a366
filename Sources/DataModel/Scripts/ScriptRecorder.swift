internal import Bytes
package import Keyspace

/// Executes one transaction on speculative rows, and records the commands of each script as `ScriptEffects`.
///
/// As in apply, all commands and scripts share one view and one `RequestBudget`.
public final class ScriptRecorder {
    static let commandsMax: Int = 100_000
    /// A TTL that an earlier script of the round has set counts from its log entry, which comes a little later.
    private static let expirySlack: UInt64 = 1_000

    private let source: BufferedRows
    public let checkInterruption: RequestBudget.Interruption
    private let rules: ClusterVersion
    private var rows: RowView
    // The state of the running script.
    private var mayHaveWritten: Bool = false
    private var steps: [ScriptEffects.Step] = []
    private var (commandCount, loggedBytes, resultBytes): (Int, Int, Int) = (0, 0, 0)

    /// The time at which the script runs, in Unix milliseconds.
    public var now: UInt64 { source.now }

    /// - Parameter source: receives the transaction's writes, for the next transaction to see.
    public convenience init(_ source: BufferedRows, interruption: @escaping RequestBudget.Interruption = {}) {
        self.init(source, rules: .newest, interruption: interruption)
    }

    /// - Parameter rules: the group's cluster version. Under other rules, apply could get other results, and refuse the run.
    package init(_ source: BufferedRows, rules: ClusterVersion, interruption: @escaping RequestBudget.Interruption) {
        (self.source, self.rules, checkInterruption) = (source, rules, interruption)
        let budget = RequestBudget(isLogged: true, rules: rules, interruption: interruption)
        rows = RowView(source, version: 0, isBuffered: true, budget)
    }

    /// Call it once. Throws a `CommandRefusal` if several commands exceed their budget together.
    ///
    /// - Parameter script: returns the reply. If it throws a `CommandRefusal`, that script has no effects.
    public func run(_ transaction: Transaction, script: (ScriptCall) throws -> Reply) throws -> ScriptRun {
        var commands = Self.pinning(transaction.commands, to: now)
        var (results, entryBytes, replyBytes) = ([CommandResult](), 0, 0)
        // Apply checks the guards again, because the snapshot may be stale.
        let guardsHold = try transaction.guardsHold(on: &rows)
        while case let start = results.count, start < commands.count {
            try checkInterruption()
            if let call = commands[start] as? ScriptCall {
                let effects = try record(call, after: commands[..<start], isAlone: commands.count == 1, script)
                commands[start] = effects
                results.append(.encodedReply(effects.reply))
                entryBytes += effects.argumentBytes
            } else {
                let plain = Transaction(Array(commands[start...].prefix { !$0.traits.contains(.script) }))
                _ = try plain.run(on: &rows, into: &results, limitsResults: true)
            }
            replyBytes = results[start...].reduce(replyBytes) { $0 + $1.payloadBytes }
            try rows.budget.checkRecords(resultBytes: replyBytes)
            try Self.check(entryBytes, Limits.transactionPayloadMax, "bytes in its transaction's log entry")
        }
        source.store(rows.keys, try rows.finishElements())
        return ScriptRun(
            effects: transaction.replacingCommands(commands),
            outcome: CommandOutcome(guardsHold ? results : [], time: now, isCarriedOut: guardsHold),
            nextExpiry: rows.nextExpiry, cost: rows.budget.cost)
    }

    private func record(
        _ call: ScriptCall, after earlier: ArraySlice<any KeyCommand>, isAlone: Bool,
        _ script: (ScriptCall) throws -> Reply
    ) throws -> ScriptEffects {
        (steps, mayHaveWritten, commandCount, loggedBytes, resultBytes) = ([], false, 0, 0, 0)
        do {
            let reply = ByteWriter.bytes(try script(call).encode)
            try Self.check(reply.count, Limits.transactionAnswersMax, "bytes in its reply")
            try Self.check(loggedBytes + reply.count, 2 * Limits.valueBytesMax, "bytes in its log entry")
            return ScriptEffects(key: call.key, steps: steps, reply: reply)
        } catch let refusal as CommandRefusal where isAlone || refusal != .tooLarge && !rows.budget.isExceeded {
            if isAlone || mayHaveWritten { try rewind(to: earlier) }
            // It is still logged, because a retry in a session must get the result of an earlier attempt.
            let reply = Reply.error("ERR \(refusal.message); the script changed nothing")
            return ScriptEffects(key: call.key, steps: [], reply: ByteWriter.bytes(reply.encode))
        }
    }

    /// Discards a failed script's writes. Copying the view before every script instead would take quadratic time.
    private func rewind(to commands: ArraySlice<any KeyCommand>) throws {
        rows = ScriptRecorder(source, rules: rules, interruption: checkInterruption).rows
        var results: [CommandResult] = []
        _ = try Transaction(Array(commands)).run(on: &rows, into: &results, limitsResults: true)
    }

    /// Makes commands such as `XADD` give the same result in apply.
    private static func pinning(_ commands: [any KeyCommand], to time: UInt64) -> [any KeyCommand] {
        commands.map { command in
            guard command.traits.contains(.typed), let typed = command as? TypedCommand else { return command }
            return typed.with(arguments: typed.arguments, time: time)
        }
    }

    /// - Parameter revealsExpiry: the script sees the expiry time in the first result.
    public func execute(_ issued: [any KeyCommand], revealsExpiry: Bool) throws -> [CommandResult] {
        let commands: [any KeyCommand] = Self.pinning(issued, to: now)
        var results: [CommandResult] = []
        let transaction = Transaction(commands)
        if !transaction.isRead { mayHaveWritten = true }
        do {
            _ = try transaction.run(on: &rows, into: &results, limitsResults: true)
        } catch let refusal as CommandRefusal where refusal != .tooLarge {
            throw refusal.withRemedy(for: commands[0], isAlone: true)
        }
        let expiry: ClosedRange<UInt64>? =
            revealsExpiry ? try acceptedExpiries(results.first?.header?.expiry, of: commands[0].key) : nil
        let step: ScriptEffects.Step = ScriptEffects.Step(
            commands: commands, digest: ScriptEffects.digest(of: results), expiry: expiry)
        steps.append(step)
        (commandCount, loggedBytes) = (commandCount + commands.count, loggedBytes + step.bytes)
        resultBytes = results.reduce(resultBytes) { $0 + $1.payloadBytes }
        try Self.check(commandCount, Self.commandsMax, "commands")
        try Self.check(resultBytes, Limits.transactionBytesMax, "bytes of command results")
        try Self.check(loggedBytes, 2 * Limits.valueBytesMax, "bytes in its log entry")
        return results
    }

    /// Makes the effects fail their validation. Only a session that has already executed the script returns a result.
    package func invalidate(_ call: ScriptCall) -> Reply {
        steps = [ScriptEffects.Step(commands: [GetString(call.key)], digest: [], expiry: nil)]
        return .null
    }

    /// A key's expiry time before the transaction.
    public func storedExpiry(of key: [UInt8]) throws -> UInt64? {
        try source.row(KeyRows.userKey(key)).flatMap(KeyRows.end(ofRecord:))
    }

    private func acceptedExpiries(_ seen: UInt64?, of key: [UInt8]) throws -> ClosedRange<UInt64> {
        guard let seen else { return 0...0 }
        guard try storedExpiry(of: key) == seen else {
            return 1...UInt64.max
        }
        return seen...seen.addingClamped(source.newExpiries.contains(seen) ? Self.expirySlack : 0)
    }

    private static func check(_ value: Int, _ limit: Int, _ unit: String) throws {
        if value > limit { throw CommandRefusal.scriptLimit("\(limit) \(unit)") }
    }
}
