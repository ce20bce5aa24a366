package import Keyspace

/// Stands for the rows of empty shards in a table: "empty shards: 0-5, 7". Without shards, it is an empty string.
package func emptyShardsLine(_ shards: [ShardID]) -> String {
    var runs: [(first: Int, last: Int)] = []
    for number in shards.map({ Int($0.rawValue) }).sorted() {
        if runs.last?.last == number - 1 { runs[runs.count - 1].last = number } else { runs.append((number, number)) }
    }
    let texts = runs.map { $0.first == $0.last ? "\($0.first)" : "\($0.first)-\($0.last)" }
    return runs.isEmpty ? "" : "empty shards: \(texts.joined(separator: ", "))\n"
}
