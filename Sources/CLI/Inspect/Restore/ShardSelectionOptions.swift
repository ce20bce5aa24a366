internal import ArgumentParser
internal import FlotillaCommandSupport
package import FlotillaInspect
internal import Keyspace

/// Restricts a restore to some of a backup's shards.
package struct ShardSelectionOptions: ParsableArguments {
    @Option(help: "Restore only the shards that these groups own in the backup, GID,…", transform: Self.groupList)
    var onlyGroup: [[GroupID]] = []
    @Option(help: "Restore only these shards of the backup, such as 0-7,12.", transform: Self.shards)
    var onlyShard: [[ShardID]] = []

    package init() {}

    package func validate() throws {
        guard onlyGroup.isEmpty || onlyShard.isEmpty else {
            throw ValidationError("Give --only-group or --only-shard, not both.")
        }
    }

    package var selection: ShardSelection {
        if !onlyGroup.isEmpty { return .groups(Set(onlyGroup.joined())) }
        return onlyShard.isEmpty ? .all : .shards(Set(onlyShard.joined()))
    }

    @Sendable private static func shards(_ text: String) throws -> [ShardID] {
        try shardList(commaList(text).joined(separator: ","))
    }

    @Sendable private static func groupList(_ text: String) throws -> [GroupID] {
        let words = commaList(text)
        let ids = words.compactMap { GroupID(argument: $0) }
        guard !ids.isEmpty, ids.count == words.count else { throw ValidationError("give numbers separated by commas") }
        return ids
    }
}
