internal import Keyspace

/// `LCS`, by the bit-vector algorithm of Crochemore, Iliopoulos, Pinzon and Reid. Its table has one bit per pair of bytes.
enum CommonSubsequence {
    static let command: CommandSpec = CommandSpec(
        "lcs", -3, .v4, .read, keys: .two, "Finds the longest common subsequence of two strings.", execute)

    /// Adjacent bytes of the subsequence, with their offsets in both strings.
    private typealias Match = (first: Int, second: Int, length: Int)

    private static let tableBytesMax: Int = 32 << 20
    private static let matchReplyBytes: Int = 256

    private static func execute(_ call: Call) throws -> Reply {
        let (first, second) = (try string(call), try string(call))
        var (wantsLength, wantsIndexes, withLengths, lengthMin) = (false, false, false, 0)
        while call.remaining > 0 {
            switch try call.keyword() {
            case "LEN": wantsLength = true
            case "IDX": wantsIndexes = true
            case "WITHMATCHLEN": withLengths = true
            case "MINMATCHLEN": lengthMin = try call.integer()
            default: throw ReplyError.syntax
            }
        }
        if wantsLength, wantsIndexes {
            throw ReplyError("ERR If you want both the length and indexes, please just use IDX.")
        }
        let matches = try matches(first, second, call.rows.budget)
        let length = Reply.integer(matches.reduce(0) { $0 + $1.length })
        if wantsLength { return length }
        guard wantsIndexes else { return .bytes(matches.reversed().flatMap { first[$0.first...].prefix($0.length) }) }
        try call.rows.budget.charge(memory: matches.count * matchReplyBytes)
        let items = matches.filter { $0.length >= lengthMin }.map { match in
            let ranges = [match.first, match.second].map {
                Reply.array([.integer($0), .integer($0 + match.length - 1)])
            }
            return Reply.array(withLengths ? ranges + [.integer(match.length)] : ranges)
        }
        return .fields([("matches", .array(items)), ("len", length)])
    }

    private static func string(_ call: Call) throws -> [UInt8] {
        guard let record = try call.record(call.next()) else { return [] }
        guard record.type == .string else { throw ReplyError("ERR The specified keys must contain string values") }
        return record.value
    }

    /// The last match comes first. Among equally long subsequences, it chooses the one that Redis returns.
    private static func matches(_ first: [UInt8], _ second: [UInt8], _ budget: RequestBudget) throws -> [Match] {
        guard !first.isEmpty, !second.isEmpty else { return [] }
        let table = try table(first, second, budget)
        var matches: [Match] = []
        var (row, column) = (first.count - 1, second.count - 1)
        while row >= 0, column >= 0 {
            var length = 0
            while length <= min(row, column), first[row - length] == second[column - length] { length += 1 }
            if length > 0 {
                (row, column) = (row - length, column - length)
                matches.append((row + 1, column + 1, length))
            } else if table[column / 64 * first.count + row] >> (column % 64) & 1 == 0 {
                row -= 1
            } else {
                column -= 1
            }
        }
        return matches
    }

    /// Strips of 64 columns, with one word per row. A bit is 0 if `second[column]` lengthens the subsequence of
    /// `first[...row]` and `second[..<column]`.
    private static func table(_ first: [UInt8], _ second: [UInt8], _ budget: RequestBudget) throws -> [UInt64] {
        let words = (second.count + 63) / 64 * first.count
        guard 8 * words <= tableBytesMax else {
            throw ReplyError(
                "ERR LCS of \(first.count) and \(second.count) bytes would need more than the limit of "
                    + "\(tableBytesMax) bytes of memory; compare shorter strings")
        }
        try budget.charge(memory: 8 * words + first.count)
        var table: [UInt64] = []
        table.reserveCapacity(words)
        var carries = [UInt8](repeating: 0, count: first.count)
        var columnsOfByte = [UInt64](repeating: 0, count: 256)
        for start in stride(from: 0, to: second.count, by: 64) {
            let strip = second[start...].prefix(64)
            try budget.charge(work: 8 * first.count + strip.count)
            for (bit, byte) in strip.enumerated() { columnsOfByte[Int(byte)] |= 1 << bit }
            var word = UInt64.max
            for (row, byte) in first.enumerated() {
                let equal = columnsOfByte[Int(byte)]
                let sum = UInt128(word) + UInt128(word & equal) + UInt128(carries[row])
                (word, carries[row]) = (UInt64(truncatingIfNeeded: sum) | word & ~equal, UInt8(sum >> 64))
                table.append(word)
            }
            for byte in strip { columnsOfByte[Int(byte)] = 0 }
        }
        return table
    }
}
