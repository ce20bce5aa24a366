public import Bytes
internal import Keyspace

/// The commands that a script issued on a snapshot, with a digest of each result, and the script's reply.
///
/// Apply repeats the commands. If every result is the same, the script would have behaved the same at this log index,
/// so it is atomic there. Otherwise the entry changes nothing, and the leader runs the script again.
public struct ScriptEffects: KeyCommand {
    /// One `redis.call`.
    struct Step: Sendable {
        var commands: [any KeyCommand]
        let digest: [UInt8]
        /// The accepted expiry times, if the script has seen one. 0 stands for none.
        let expiry: ClosedRange<UInt64>?

        var bytes: Int { commands.reduce(48) { $0 + $1.key.count + $1.argumentBytes + 48 } }
    }

    public let key: [UInt8]
    var steps: [Step]
    /// Encoded.
    let reply: [UInt8]
    /// The time of the run. If set, a key that has expired since then is no conflict, unless the transaction revives it.
    var time: UInt64?

    public var traits: CommandTraits {
        let inner: CommandTraits = steps.reduce([]) { $1.commands.reduce($0) { $0.union($1.traits) } }
        return inner.intersection([.writes, .addsData]).union([.scriptEffects, .typed, .logged])
    }
    public var requirement: VersionRequirement? {
        var newest = (time == nil ? ClusterFeature.scripts : .scriptTimes).requirement
        for command in steps.lazy.flatMap({ $0.commands }) {
            if let requirement = command.requirement, requirement.version > newest.version { newest = requirement }
        }
        return newest
    }

    public var argumentBytes: Int { steps.reduce(reply.count) { $0 + $1.bytes } }

    /// Leaves out versions and expiry times, which are unknown before the commands have a log entry.
    static func digest(of results: [CommandResult]) -> [UInt8] {
        let visible: [CommandResult] = results.map { result in
            if case .value(let value, _, _) = result { return .value(value, end: nil) }
            return result.header.map { CommandResult(.status($0.type.name)) } ?? result
        }
        return FlotillaDataModel.digest(ByteWriter.bytes(CommandOutcome(visible, time: 0).encode))
    }

    public func execute(on rows: inout RowView) throws -> CommandResult {
        for step in steps {
            var results: [CommandResult] = []
            _ = try Transaction(step.commands).run(on: &rows, into: &results, limitsResults: true)
            guard Self.digest(of: results) == step.digest,
                step.expiry?.contains(results.first?.header?.expiry ?? 0) ?? true
            else { throw CommandRefusal.scriptConflict }
        }
        return .encodedReply(reply)
    }

    public func encode(to writer: inout ByteWriter) {
        writer.tag(time == nil ? .scriptEffects : .timedScriptEffects)
        if let time { writer.varint(time) }
        writer.blob(reply)
        writer.varint(steps.count)
        for step in steps {
            writer.varint(step.commands.count)
            for command in step.commands {
                writer.blob(command.key)
                command.encode(to: &writer)
            }
            writer.blob(step.digest)
            writer.optional(step.expiry) { writer, range in
                writer.varint(range.lowerBound)
                writer.varint(range.upperBound - range.lowerBound)
            }
        }
    }
}

extension ScriptEffects {
    init(key: [UInt8], time: UInt64? = nil, from reader: inout ByteReader) throws(CodingError) {
        self.init(key: key, steps: [], reply: try reader.blob(), time: time)
        var commandsLeft: Int = ScriptRecorder.commandsMax
        for _ in 0..<(try reader.count()) {
            let count: Int = try reader.count()
            commandsLeft -= count
            guard count > 0, commandsLeft >= 0 else { throw CodingError("script effects") }
            var commands: [any KeyCommand] = []
            for _ in 0..<count { commands.append(try reader.command(inScript: true)) }
            let digest: [UInt8] = try reader.blob()
            let expiry: ClosedRange<UInt64>? = try reader.optional { (reader) throws(CodingError) in
                let earliest: UInt64 = try reader.varint()
                return earliest...earliest.addingClamped(try reader.varint())
            }
            steps.append(Step(commands: commands, digest: digest, expiry: expiry))
        }
    }
}

extension KeyCommand {
    func adjustingExpiries(_ adjust: (KeyLifetime) -> KeyLifetime) -> any KeyCommand {
        if Self.self == ScriptEffects.self, var effects = self as? ScriptEffects {
            for index in effects.steps.indices {
                effects.steps[index].commands = effects.steps[index].commands.map { $0.adjustingExpiries(adjust) }
            }
            return effects
        }
        var adjusted: Self = self
        if let expiry { adjusted.expiry = adjust(expiry) }
        return adjusted
    }
}
