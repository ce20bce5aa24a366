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

/// "shard 5", or "shards 0-7,12".
package func shardsText(_ shards: some Collection<ShardID>) -> String {
    "shard\(shards.count == 1 ? "" : "s") \(rangesText(shards))"
}
