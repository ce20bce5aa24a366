internal import Bytes
internal import FlotillaDataModel
internal import Keyspace

extension KeyScanner {
    /// Bounds the pages that one call reads if keys are prefixes of each other.
    private static let randomStepsMax: Int = 64

    /// Any key can be returned, but not with equal probability.
    func randomKey() async throws -> [UInt8]? {
        for shard in try await shards(includingFrozen: false).shuffled() {
            if let key = try await randomKey(in: shard) { return database.clientKey(key) }
        }
        return nil
    }

    /// Extends a prefix by random bytes until its keys fit one page.
    private func randomKey(in shard: ShardID) async throws -> [UInt8]? {
        var prefix = database.prefix
        func firstKey(from start: [UInt8]?) async throws -> [UInt8]? {
            if let start { try await page(shard, from: start, limit: 1, prefix: prefix).keys.first } else { nil }
        }
        func randomByte(from lowest: UInt8, through highest: UInt8 = .max) async throws -> UInt8 {
            guard case let byte = UInt8.random(in: lowest...highest), byte > lowest else { return lowest }
            if let key = try await firstKey(from: prefix + [byte]) { return key[prefix.count] }
            return try await randomByte(from: lowest, through: byte - 1)
        }
        // A binary search for the part of the first key that all later keys share.
        func sharedLength(of first: [UInt8], atMost limit: Int) async throws -> Int {
            var (low, high) = (prefix.count, limit)
            while low < high {
                let middle = (low + high + 1) / 2
                let isShared = try await firstKey(from: successor(ofPrefix: Array(first.prefix(middle)))) == nil
                (low, high) = isShared ? (middle, high) : (low, middle - 1)
            }
            return low
        }
        for _ in 0..<Self.randomStepsMax {
            let (keys, more) = try await page(shard, from: prefix, limit: Self.pageKeys, prefix: prefix)
            guard more else { return keys.randomElement() }
            if keys.first == prefix, Int.random(in: 0..<Self.pageKeys) == 0 { return prefix }
            var first = keys.first { $0.count > prefix.count }
            // A large value can end the page after one key.
            if first == nil { first = try await firstKey(from: prefix + [0]) }
            guard let first else { return prefix }
            let common = try await sharedLength(
                of: first, atMost: zip(first, keys.last ?? first).prefix { $0 == $1 }.count)
            if common > prefix.count {
                prefix = Array(first.prefix(common))
            } else {
                prefix += [try await randomByte(from: first[prefix.count])]
            }
        }
        return try await page(shard, from: prefix, limit: Self.pageKeys, prefix: prefix).keys.randomElement()
    }
}
