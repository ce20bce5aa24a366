internal import ArgumentParser
package import Keyspace

/// Ascending numbers as "0-15,20", or "-" if there are none.
package func rangesText(_ numbers: [Int]) -> String {
    var runs: [(first: Int, last: Int)] = []
    for number in numbers {
        if runs.last?.last == number - 1 { runs[runs.count - 1].last = number } else { runs.append((number, number)) }
    }
    let texts = runs.map { $0.first == $0.last ? "\($0.first)" : "\($0.first)-\($0.last)" }
    return runs.isEmpty ? "-" : texts.joined(separator: ",")
}

package func rangesText(_ shards: some Sequence<ShardID>) -> String { rangesText(shards.map(\.index).sorted()) }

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
