import Keyspace

/// The result of `flotilla group check` for one Raft group.
struct CheckOutput: Encodable {
    struct Mismatch: Encodable {
        /// Absent for the group's metadata.
        var shard: ShardID?
        /// The addresses of the copies that are replaced. Empty if no majority agrees.
        var damaged: [String]
    }

    var groupId: GroupID
    var mismatches: [Mismatch] = []
    var unchecked: [String]
    var error: String?

    var text: String {
        var lines: [String] = mismatches.map { mismatch in
            let subject: String = mismatch.shard.map { "shard \($0)" } ?? "the metadata"
            return mismatch.damaged.isEmpty
                ? "\(subject) differs or is unreadable, and no majority agrees; \(remedy)"
                : "\(subject) differs on \(mismatch.damaged.joined(separator: ", ")); a repair is under way"
        }
        if !unchecked.isEmpty {
            lines.append("not checked: \(unchecked.joined(separator: ", ")) (\(error ?? "unreachable or behind"))")
        }
        if lines.isEmpty { lines = ["all replicas agree"] }
        let title: String = groupId == .controller ? "controller" : "group \(groupId)"
        return lines.map { "\(title): \($0)" }.joined(separator: "\n")
    }

    private var remedy: String {
        groupId == .controller
            ? "see `flotilla controller status`"
            : "start any stopped member, or compare the copies with `flotilla group status --exact` and choose one with "
                + "`flotilla group check --gid \(groupId) --trust ID`; if the only copy is unreadable, overwrite its damaged keys"
    }
}
