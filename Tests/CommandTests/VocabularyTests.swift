import ArgumentParser
import FlotillaCommandSupport
import FlotillaCommands
import Keyspace
import Testing

@Suite struct VocabularyTests {
    private func parse(_ line: String) throws -> any ParsableCommand {
        try Flotilla.parseAsRoot(line.split(separator: " ").map(String.init))
    }

    private func commands(below command: any ParsableCommand.Type) -> [any ParsableCommand.Type] {
        [command] + command.configuration.subcommands.flatMap(commands)
    }

    @Test func unitsConvertAndBareNumbersKeepTheirUnit() throws {
        #expect(try ["2.5", "1m30s", "250ms", "1d"].map(Units.seconds) == [2.5, 90, 0.25, 86_400])
        #expect(try ["600", "10m", "-1"].map(Units.wholeSeconds) == [600, 600, -1])
        #expect(try ["100", "1.1s", "1m"].map(Units.milliseconds) == [100, 1_100, 60_000])
        #expect(
            try ["128", "1GiB", "1.5gib", "2 GiB", "2048KiB"].map(Units.mebibytes) == [128, 1_024, 1_536, 2_048, 2])
        #expect(try ["256", "256B", "4KiB"].map(Units.bytes) == [256, 256, 4_096])
    }

    @Test(arguments: [
        ("start --cache-size 1GB", "such as 512MiB"), ("start --cache-size 5s", "such as 512MiB"),
        ("start --cache-size 100KiB", "whole number of MiB"), ("start --cache-size 1e30", "out of range"),
        ("start --cache-size nan", "out of range"), ("start --check-interval 1500ms", "whole number of seconds"),
        ("start --check-interval 5x", "such as 500ms"), ("start --move-timeout 400d", "0 to 31536000 seconds"),
        ("start --heartbeat-interval 1m", "10 to 10000 milliseconds"), ("status --timeout 1GiB", "such as 500ms"),
        ("backup create --out b --from d --endpoints a:1", "not both"),
        ("snapshot save --out s --node a:1 --from d", "not both"),
    ])
    func refusalsNameTheRemedy(line: String, remedy: String) throws {
        let error = try #require(throws: (any Error).self) { try parse(line) }
        #expect(Flotilla.exitCode(for: error) == .validationFailure)
        #expect(Flotilla.message(for: error).contains(remedy), "\(Flotilla.message(for: error))")
    }

    @Test(arguments: [
        "start --cache-size 1GiB --memory-budget 1GiB --move-rate 50MiB --move-timeout 5m --check-interval 1h",
        "start --check-rate 8MiB --heartbeat-interval 200ms --election-timeout 2s --event-loops 2",
        "init --replace-after 1h --timeout 1m", "host set --replace-after 90s", "kv put k v --ttl 60",
        "backup create --out b --move-timeout 1m --rate 1.5MiB", "backup create --out b --controllers a:1",
        "snapshot restore --from b --in-place", "snapshot restore --from b --into a:1 --in-place --timeout 5m",
        "snapshot save --out s", "snapshot save --out s --endpoint a:1", "controller rebalance --sample 1m",
        "bench cluster --seconds 1m --value-size 4KiB", "bench move --size 1GiB --pause 500ms",
        "bench engines --seconds 200ms --cache-size 1GiB --value-sizes 256,4KiB",
        "snapshot keys dir --timeout 5m --memory 2GiB", "local --cache-size 1GiB --move-timeout 1m",
    ])
    func commandsAcceptUnitsAndReleasedSpellings(line: String) throws {
        let name = type(of: try parse(line)).configuration.commandName
        #expect(line.split(separator: " ").prefix(2).contains { $0 == name ?? "" })
    }

    @Test(arguments: [
        ("stauts", "flotilla status"), ("stat", "flotilla status"), ("get city", "flotilla kv get"),
        ("kv gte city", "flotilla kv get"), ("hosts list", "flotilla host"), ("KV get", "flotilla kv"),
        ("group member replce 1", "flotilla group member replace"), ("kv set a b", "flotilla kv put"),
        ("kv rm a", "flotilla kv delete"), ("user delete ann", "flotilla user remove"),
        ("help stauts", "flotilla status"), ("kv help gte", "flotilla kv get"),
    ])
    func mistypedSubcommandGetsSuggestion(line: String, suggestion: String) throws {
        let text = try #require(CommandHelp.unknownSubcommand(in: line.split(separator: " ").map(String.init)))
        #expect(text.contains("Did you mean `\(suggestion)`"), "\(text)")
    }

    @Test func otherErrorsGetNoSuggestion() {
        for words in [["kv", "get", "stauts"], ["--stauts"], ["help", "kv"], []] {
            #expect(CommandHelp.unknownSubcommand(in: words) == nil)
        }
        #expect(CommandHelp.unknownSubcommand(in: ["xyzzy"])?.contains("Did you mean") == false)
    }

    @Test func helpShowsOneSpellingOfEachOption() {
        for command in commands(below: Flotilla.self) where command.configuration.shouldDisplay {
            let help = CommandHelp.hidingAliases(in: Flotilla.helpMessage(for: command, columns: 80))
            #expect(!help.contains(#/\n  --[\w-]+, --/#), "\(help)")
            #expect(!help.contains("\(UInt64.max)"), "\(help)")
        }
        let help = "OVERVIEW: x\n  --node, --endpoint <node>\n  --out <out>     Like --a, --b."
        #expect(CommandHelp.hidingAliases(in: help) == "OVERVIEW: x\n  --node <node>\n  --out <out>     Like --a, --b.")
    }

    @Test func consecutiveNumbersFormRanges() {
        #expect(rangesText([0, 1, 2, 7, 9, 10]) == "0-2,7,9-10")
        #expect(rangesText([]) == "-")
    }
}
