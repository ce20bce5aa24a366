internal import ArgumentParser
package import Keyspace

/// Reads "0-7,12". The result is ascending, and has no duplicates.
@Sendable package func shardList(_ text: String) throws -> [ShardID] {
    var shards: Set<Int> = []
    for part in text.split(separator: ",", omittingEmptySubsequences: false) {
        let bounds = part.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false).map { Int($0) ?? -1 }
        guard let first = bounds.first, let last = bounds.last, 0 <= first, first <= last, last < Limits.shardCountMax
        else {
            throw ValidationError(
                "Give shards from 0 to \(Limits.shardCountMax - 1) as a number or ascending ranges, such as 0-7,12.")
        }
        shards.formUnion(first...last)
    }
    return shards.sorted().map { ShardID(clamping: $0) }
}
