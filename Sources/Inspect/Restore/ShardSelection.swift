package import Keyspace

/// The shards of an archive that a restore loads into a running cluster.
package enum ShardSelection: Codable, Sendable, Equatable {
    case all
    /// The shards that these groups own in the archive.
    case groups(Set<GroupID>)
    case shards(Set<ShardID>)

    /// A list that `--only-shard` accepts.
    package static func list(_ shards: some Collection<ShardID>) -> String {
        shards.isEmpty ? "none" : rangesText(shards)
    }
}
