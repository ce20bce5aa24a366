import ArgumentParser
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaHost
internal import FlotillaSystem
internal import Keyspace

struct CompactCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "compact", abstract: "Return unused disk space, one replica at a time.",
        discussion: """
            The group keeps serving. An LMDB or SQLite replica accepts no writes while it compacts, so it first gives up \
            leadership, and the other members must form a quorum. After Ctrl-C, the current replica still finishes.

            Example: flotilla group compact --gid 100
            """)

    @OptionGroup var cluster: ClusterOptions
    @Option(help: "The group's id; 0 selects the controller (default: all shard groups).") var gid: GroupID?
    @Flag(help: "Skip unreachable members, and compact a replica even if the group must wait for it.") var force: Bool =
        false

    func run() async throws {
        let rows = try await RollingCompaction(cluster.probe, force: force) { note($0) }.run(gid)
        if cluster.format == .json { return try writeJSON(rows) }
        try StandardOutput.write(
            tableText(
                ["GROUP", "NODE", "BEFORE", "AFTER"],
                rows.map { ["\($0.groupId)", $0.address, humanBytes($0.bytesBefore), humanBytes($0.bytesAfter)] }))
    }
}
