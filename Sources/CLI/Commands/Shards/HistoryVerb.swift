import ArgumentParser
import Client
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaSharding
internal import FlotillaSystem
internal import Keyspace

extension ControllerVerb {
    struct History: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "history",
            abstract: "Print the changes to the shard map, oldest first.",
            discussion: "The controller keeps the last \(ControllerMachine.configsKept) versions.")
        @OptionGroup var cluster: ClusterOptions
        @Option(help: "Number of versions, 1 to \(ControllerMachine.configsKept).") var last: UInt64 = 20

        func validate() throws { try require("--last", last, in: 1...ControllerMachine.configsKept) }

        func run() async throws {
            let (client, last) = (cluster.makeController(), last)
            let versions = try await report { () throws(ClientError) in try await Self.versions(last, client) }
            let changes = zip(versions.dropFirst(), versions).map { version, before in
                VersionOutput(
                    config: version.map.number, changedAtMs: version.changedAt,
                    changes: version.map.changes(since: before.map).map(\.words))
            }
            if cluster.format == .json { return try writeJSON(changes) }
            try StandardOutput.write(changes.map(\.line).joined())
        }

        /// The last ones, the oldest first, and the one before them if it is kept.
        private static func versions(_ count: UInt64, _ client: ControllerClient) async throws(ClientError)
            -> [HeldMap]
        {
            var versions = [try await client.query()]
            while let number = versions.last?.map.number, number > 0, versions.count <= count {
                do throws(ClientError) { versions.append(try await client.query(number - 1)) } catch {
                    // The controller goes on meanwhile, and forgets the oldest.
                    guard error.code == .notFound else { throw error }
                    break
                }
            }
            return versions.reversed()
        }
    }
}

private struct VersionOutput: Encodable {
    var config: UInt64
    /// By the controller's log; absent where an earlier version of the program has made it.
    var changedAtMs: UInt64?
    /// In words, for people.
    var changes: [String]

    var line: String {
        let time = changedAtMs.map { timeText($0) + "  " } ?? ""
        return
            "\(time)config \(config): \(changes.isEmpty ? "no change to groups or shards" : changes.joined(separator: "; "))\n"
    }
}

extension MapChange {
    fileprivate var words: String {
        switch self {
        case .movePriority(let priority): "the migration priority is \(priority.name)"
        case .notifications(let flags): "\(NotificationFlags.settingName) is \"\(flags)\""
        case .group(let gid, let event): "group \(gid) \(event.words)"
        case .shards(let shards, let event):
            "\(shards.count == 1 ? "shard" : "shards") \(numberRanges(shards.map(\.index))): \(event.words)"
        }
    }
}

extension MapChange.GroupEvent {
    fileprivate var words: String {
        switch self {
        case .joined(let addresses): "joined with \(addresses.joined(separator: ", "))"
        case .leaves: "is leaving"
        case .stays: "is no longer leaving"
        case .left: "has left"
        case .isAt(let addresses): "is now at \(addresses.joined(separator: ", "))"
        case .saidWhoItIs: "reported its identity"
        case .wasGivenUp: "was given up"
        case .weighs(let weight): weight == .zero ? "is drained" : "has weight \(weight)"
        }
    }
}

extension MapChange.ShardEvent {
    fileprivate var words: String {
        switch self {
        case .begins(let gid): "created empty in group \(gid)"
        case .moves(let source, let target):
            source == .none ? "migrating to group \(target)" : "migrating from group \(source) to group \(target)"
        case .arrived(let gid): "served by group \(gid)"
        case .collected(let gid): "removed from group \(gid)"
        case .isToStay(let gid): "aborting the migration from group \(gid)"
        case .wasRejected(let gid): "rejected by group \(gid)"
        case .stays(let gid): "stays at group \(gid)"
        case .goesBack(let gid): "returns to group \(gid) with its frozen copy, or empty if that was removed"
        case .belongsToNobody: "belongs to no group"
        case .pinned(let gid): "pinned to group \(gid)"
        case .unpinned: "no longer pinned"
        }
    }
}

/// "0-15, 20" for numbers in order.
func numberRanges(_ numbers: [Int]) -> String {
    var ranges: [ClosedRange<Int>] = []
    for number in numbers {
        if let last = ranges.last, last.upperBound + 1 == number {
            ranges[ranges.count - 1] = last.lowerBound...number
        } else {
            ranges.append(number...number)
        }
    }
    return ranges.map { $0.count == 1 ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)" }.joined(
        separator: ", ")
}
