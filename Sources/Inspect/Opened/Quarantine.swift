package import Engines
internal import FlotillaSharding
package import Keyspace
internal import RaftLog

/// The parts of a stopped replica that are known to be damaged and are not repaired yet.
package struct Quarantine: Sendable {
    private let gid: GroupID
    private let scopes: [CheckScope]

    /// Returns `nil` if nothing is quarantined.
    init?(_ layout: GroupLayout, in view: any ReadView) throws(EngineError) {
        gid = layout.gid
        scopes = try ReplicaMarks(layout, in: view).quarantined.keys.sorted()
        if scopes.isEmpty { return nil }
    }

    /// "metadata" or "shard/NUMBER" for each part.
    package var names: [String] { scopes.map(\.name) }

    /// Whether a shard is affected. `nil` stands for any shard.
    package func affects(_ shard: ShardID?) -> Bool {
        shard == nil || scopes.contains { $0 == .metadata || $0.shard == shard }
    }

    package func warning(for path: String) -> String {
        "\(path) (group \(gid)) has quarantined \(scopes.map(\.description).joined(separator: ", ")), "
            + "so keys may be missing or wrong"
    }

    package func refusal(
        for path: String, remedy: String = "use another replica, or start the node and wait for the repair"
    ) -> EngineError {
        .corruption(place: "\(warning(for: path)); \(remedy)")
    }
}

extension InspectedGroup {
    /// Always `nil` for an archive.
    package func quarantine() throws(EngineError) -> Quarantine? { hasLog ? try Quarantine(layout, in: view) : nil }
}

extension InspectedStore {
    /// Does not throw, so that keys can still be read from a replica with unreadable metadata.
    package var quarantineWarnings: [String] {
        groups.compactMap { group in
            do throws(EngineError) { return try group.quarantine()?.warning(for: path) } catch {
                return "can't tell whether \(path) has quarantined shards: \(error)"
            }
        }
    }
}
