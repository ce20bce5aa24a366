internal import Bytes

/// Converts between ranks and members. Without useful counts, it scans from the nearer end.
extension SortedSetValue {
    /// The number of index rows before a key, or `nil` without useful counts.
    func countedRows(before key: [UInt8]) throws -> Int? {
        guard let bucket = try ranks.bucket(in: self, { node, _ in try node.find(key) }) else { return nil }
        var position = bucket.rows.lowerBound
        try visitIndex(from: bucket.start, to: key, keysOnly: true) { _, _ in
            position += 1
            return position < bucket.rows.upperBound
        }
        return position
    }

    /// The number of members before one that need not exist, or `nil` without useful counts.
    func countedRank(of target: ScoredMember) throws -> Int? {
        let start = Self.indexPrefix(target.score, target.member)
        guard var rank = try countedRows(before: start) else { return nil }
        guard target.member.count > Self.inlineBytes else { return rank }
        try visitIndex(from: start, to: Self.indexKey(after: target.score, target.member)) { key, rest in
            if Self.entry(key, rest) < target { rank += 1 }
            return true
        }
        return rank
    }

    /// The member must exist.
    func rank(of target: ScoredMember) throws -> Int {
        if let rank = try countedRank(of: target) { return rank }
        let fromEnd = isNearEnd(target.score)
        var distance = -1
        try visitSorted(reverse: fromEnd) { entry in
            distance += 1
            return entry.member != target.member
        }
        return fromEnd ? count - 1 - distance : distance
    }

    /// An index key from which a scan soon reaches a rank, and the members that it must skip.
    private func seek(_ rank: Int) throws -> (start: [UInt8], skipped: Int)? {
        guard let bucket = try ranks.bucket(in: self, { try $0.find(rank: rank - $1) }) else { return nil }
        var (found, position) = (bucket.start[...], bucket.rows.lowerBound)
        try visitIndex(from: bucket.start, to: Self.indexEnd, keysOnly: true) { key, _ in
            (found, position) = (key, position + 1)
            return position <= rank
        }
        // Long members with the same cut name are not in order, so the scan must include all of them.
        let start = Array(found.prefix(9 + Self.inlineBytes))
        return start.count == found.count ? (start, 0) : try countedRows(before: start).map { (start, rank - $0) }
    }

    /// With `reverse`, ranks count from the highest score.
    func load(ranks: Range<Int>, reverse: Bool) throws -> [ScoredMember] {
        var found: [ScoredMember] = []
        let isMirrored = try visit(ranks: ranks, reverse: reverse) { entry in
            try elements.retain(entry.member.count)
            found.append(entry)
            return true
        }
        return isMirrored ? found.reversed() : found
    }

    /// Visits members until `body` returns false. Returns true if it has scanned against the requested direction.
    @discardableResult
    func visit(ranks: Range<Int>, reverse: Bool = false, _ body: (ScoredMember) throws -> Bool) throws -> Bool {
        guard !ranks.isEmpty else { return false }
        let after = count - ranks.upperBound
        var (start, skipped, isMirrored) = (Self.indexStart, min(after, ranks.lowerBound), after < ranks.lowerBound)
        if skipped > RankTree.bucketRowsMax / 2, let counted = try seek(reverse ? after : ranks.lowerBound) {
            (start, skipped, isMirrored) = (counted.start, counted.skipped, reverse)
        }
        try visitSorted(from: start, reverse: reverse != isMirrored) { entry in
            skipped -= 1
            return try skipped >= 0 || body(entry) && -skipped < ranks.count
        }
        return isMirrored
    }
}

extension KeyRecord {
    /// It is a sorted set that `countRanks` would change.
    package var needsRankCounts: Bool {
        guard type == .sortedSet, let count = elementCount, count > RankTree.bucketRowsMax else { return false }
        return (try? SortedSetValue.ranks(in: self).hasOversizedBucket(members: count)) ?? false
    }

    /// Refines the counts of a sorted set that `needsRankCounts`, and deducts the scanned rows from `rowsLeft`.
    ///
    /// - Returns: the element rows to store with this record. The key's version and contents stay the same.
    package mutating func countRanks(on source: any RowSource, rowsLeft: inout Int) throws -> [(
        key: [UInt8], value: [UInt8]?
    )] {
        let set = try SortedSetValue([], self, in: ElementRows(source, RequestBudget(isLogged: true)))
        try set.ranks.split(in: set, rowsLeft: &rowsLeft)
        value = set.record?.value ?? value
        return try set.elements.finish(replaced: []) { [] }
    }
}
