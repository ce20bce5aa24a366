package import Engines
internal import FlotillaDataModel
package import Keyspace
internal import RaftLog

/// Compares the exact statuses of one shard's replicas. Unlike digests, they may be of different log indexes.
package struct ContentComparison: Sendable {
    private let copies: [ShardStatus.Exact]

    package init(_ copies: [ShardStatus.Exact]) { self.copies = copies }

    /// The hash of a copy's keys and collection elements.
    ///
    /// Release 0.2.0 hashes elements only together with sessions. If a replica runs it, every hash covers all rows.
    package func contentHash(of copy: ShardStatus.Exact) -> String {
        let elements = copies.allSatisfy { $0.elementHash != nil } ? copy.elementHash : nil
        guard var sum = ContentHash(copy.userHash), let rest = ContentHash(elements ?? copy.sessionHash) else {
            return copy.userHash
        }
        sum.add(rest)
        return sum.description
    }

    /// Whether two replicas have different rows at one log index.
    package var showsDamage: Bool {
        copies.contains { one in
            copies.contains {
                $0.appliedIndex == one.appliedIndex && ($0.userHash, $0.sessionHash) != (one.userHash, one.sessionHash)
            }
        }
    }
}

extension GroupReader {
    /// Scans the whole shard.
    package func exactStatus(of shard: ShardID) throws(EngineError) -> ShardStatus.Exact {
        var (hashes, elements) = (ShardHashes(), ContentHash())
        if let family = try family(shard) {
            try view.scan(family) { key, value in
                if key.first == KeyRows.element {
                    elements.add(key: key, value: value)
                } else {
                    ShardRows.add(key: key, value: value, to: &hashes)
                }
                return true
            }
        }
        hashes.session.add(elements)
        var exact = ShardStatus.Exact(
            appliedIndex: try applied().position.index, userHash: hashes.user.description,
            sessionHash: hashes.session.description)
        exact.elementHash = elements.description
        return exact
    }
}
