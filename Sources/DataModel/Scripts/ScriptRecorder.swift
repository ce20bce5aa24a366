internal import Bytes
internal import Keyspace

/// Executes the commands of one script on speculative rows, and records them as `ScriptEffects`.
public final class ScriptRecorder {
    static let commandsMax: Int = 100_000
    /// A TTL that an earlier script of the round has set counts from its log entry, which comes a little later.
    private static let expirySlack: UInt64 = 1_000

    private let source: BufferedRows
    /// The expiry times that earlier transactions of the round have set.
    private let roundExpiries: Set<UInt64>
    private var rows: RowView
    private var steps: [ScriptEffects.Step] = []
    private var (commandCount, loggedBytes, resultBytes): (Int, Int, Int) = (0, 0, 0)

    /// The time at which the script runs, in Unix milliseconds.
    public var now: UInt64 { source.now }

    private init(_ source: BufferedRows, roundExpiries: Set<UInt64> = []) {
        (self.source, self.roundExpiries) = (source, roundExpiries)
        rows = RowView(source, version: 0, isBuffered: true, isLogged: true)
    }

    /// Replaces a transaction's scripts by their effects. `rows` receives its writes, for the next script to see.
    ///
    /// - Parameter run: returns the script's reply. If it throws a `CommandRefusal`, the script has no effects.
    public static func resolve(
        _ transaction: Transaction, on rows: BufferedRows, run: (ScriptCall, ScriptRecorder) throws -> Reply
    ) throws -> Transaction {
        var commands: [any KeyCommand] = pinning(transaction.commands, to: rows.now)
        let roundExpiries: Set<UInt64> = rows.newExpiries
        var start: Int = 0
        for index in commands.indices where commands[index].traits.contains(.script) {
            guard let call = commands[index] as? ScriptCall else { continue }
            if start < index {
                let execution: Execution = try Transaction(Array(commands[start..<index])).execute(
                    on: rows, version: 0, isLogged: true)
                rows.store(execution.keys, execution.rows)
            }
            let recorder: ScriptRecorder = ScriptRecorder(rows, roundExpiries: roundExpiries)
            do {
                commands[index] = try recorder.finish(call.key, try run(call, recorder))
            } catch let refusal as CommandRefusal {
                // It is still logged, because a retry in a session must get the result of an earlier attempt.
                commands[index] = try ScriptRecorder(rows).finish(
                    call.key, .error("ERR \(refusal.message); the script changed nothing"))
            }
            start = index + 1
        }
        return transaction.replacingCommands(commands)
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
        _ = try Transaction(commands).run(on: &rows, into: &results, limitsResults: true)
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

    /// A key's expiry time before the script.
    public func storedExpiry(of key: [UInt8]) throws -> UInt64? {
        try source.row(KeyRows.userKey(key)).flatMap(KeyRows.end(ofRecord:))
    }

    private func acceptedExpiries(_ seen: UInt64?, of key: [UInt8]) throws -> ClosedRange<UInt64> {
        guard let seen else { return 0...0 }
        guard try storedExpiry(of: key) == seen else {
            return 1...UInt64.max
        }
        if roundExpiries.contains(seen) { return seen...seen.addingClamped(Self.expirySlack) }
        return source.newExpiries.contains(seen) ? 1...UInt64.max : seen...seen
    }

    private func finish(_ key: [UInt8], _ reply: Reply) throws -> ScriptEffects {
        let encoded: [UInt8] = ByteWriter.bytes(reply.encode)
        try Self.check(encoded.count, Limits.transactionAnswersMax, "bytes in its reply")
        try Self.check(loggedBytes + encoded.count, 2 * Limits.valueBytesMax, "bytes in its log entry")
        source.store(rows.keys, try rows.finishElements())
        return ScriptEffects(key: key, steps: steps, reply: encoded)
    }

    private static func check(_ value: Int, _ limit: Int, _ unit: String) throws {
        if value > limit { throw CommandRefusal(message: "the script exceeded the limit of \(limit) \(unit)") }
    }
}
