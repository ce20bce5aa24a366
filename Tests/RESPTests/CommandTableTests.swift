import FlotillaDataModel
import Keyspace
import Testing

@Suite struct CommandTableTests {
    private let rows = CommandSpec.groups.flatMap(\.commands)

    /// Valid arguments in which all keys differ.
    private func sample(_ spec: CommandSpec) -> [[UInt8]] {
        let special = [
            "getex": "k persist", "xread": "streams k 0", "xreadgroup": "group g c streams k >", "mset": "a 1 b 2",
        ]
        if let words = special[spec.name] { return words.split(separator: " ").map { Array($0.utf8) } }
        var arguments = (0..<abs(spec.arity) - spec.nameLength).map { bytes("\($0 + 2)") }
        if case .counted(let index, _) = spec.keys { arguments[index...index] = [bytes("1"), bytes("k")] }
        return arguments
    }

    @Test func everyRowDeclaresTheAccessAndVersionOfItsLogCommands() throws {
        for spec in rows where !spec.name.hasPrefix("evalsha") {
            let words = spec.name.split(separator: "|").map { Array($0.utf8) } + sample(spec)
            let commands = try ClientCommand(spec, words, in: .keyspace, scripts: nil).plan(seed: 0).commands
            let (transaction, declared) = (Transaction(commands), spec.accesses(in: sample(spec)))
            let read = commands.flatMap {
                $0.accesses?.filter(\.reads).map(\.key) ?? ($0.traits.contains(.reads) ? [$0.key] : [])
            }
            #expect(!declared.isEmpty && read == declared.filter(\.reads).map(\.key), "\(spec.name)")
            #expect(transaction.writtenKeys == declared.filter(\.writes).map(\.key), "\(spec.name)")
            for version in [ClusterVersion.v2, .v3, .v4, .v5, .v6] {
                #expect((transaction.versionError(at: version) == nil) == (version >= spec.version), "\(spec.name)")
            }
        }
    }

    /// An older build stops at a command that it does not know, so a new row needs the unreleased version.
    @Test func releasedVersionsGainNoRows() {
        let counts = [ClusterVersion.v2, .v3, .v4, .v5].map { version in rows.count { $0.version == version } }
        #expect(counts == [40, 124, 15, 0])
    }

    @Test func anOptionCanBeNewerThanItsCommandAlsoInAScript() throws {
        let check: CommandSpec.OptionCheck = { $0.count > 1 ? ("the option FAST", .v4) : nil }
        let spec = CommandSpec("example", -2, .v3, .add, newerOption: check, "") { _ in .ok }
        #expect(Transaction([TypedCommand(spec, [[1]])]).versionError(at: .v3) == nil)
        let newer = TypedCommand(spec, [[1], bytes("FAST")])
        let script = ScriptCall(source: [], keys: [[1]], arguments: [], keyPrefix: [], isReadOnly: false)
        let recorder = ScriptRecorder(BufferedRows(over: nil, time: 1))
        let effects = try recorder.run(Transaction([script])) { _ in
            try recorder.execute([newer], revealsExpiry: false)[0].reply
        }.effects
        for transaction in [Transaction([GetString([1]), newer]), effects] {
            #expect(transaction.versionError(at: .v3) == .needsFinalize("the option FAST", version: .v4, active: .v3))
            #expect(transaction.versionError(at: .v4) == nil)
        }
    }

    @Test(arguments: [
        CommandResult.absent, .value([1], end: 2, version: 3), .done(true), .length(1), .number(-1), .refused(.tooLong),
        .pairs([]), .pairs([KvPair(key: [1], value: [0xff])]), .encodedReply([4, 1, 9]),
        .wrongType(.hash, end: nil, version: 3), .wrongType(.stream, end: 2, version: 3),
    ]) func resultsKeepTheirMeaningAndSizeOnTheWire(result: CommandResult) {
        #expect(
            CommandResult(released: KeyAnswer(result)) == result
                && KeyAnswer(result).payloadBytes == result.payloadBytes)
    }
}
