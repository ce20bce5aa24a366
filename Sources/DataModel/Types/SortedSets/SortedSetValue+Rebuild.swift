extension SortedSetValue {
    /// A smaller range is removed member by member.
    static let rebuildRemovalsMin: Int = 256
    private static let rebuiltBytesMax: Int = 24 << 20
    /// About the size of a removed member's tombstones.
    private static let bytesPerRemoval: Int = 256

    /// Removes a range by writing the other members under a new ID. The old rows are deleted in the background.
    ///
    /// Returns false, and changes nothing, if that would write more than removing the members one by one.
    func rebuild(without removed: Range<Int>) throws -> Bool {
        guard removed.count > max(2 * (count - removed.count), Self.rebuildRemovalsMin) else { return false }
        var (kept, bytesLeft) = ([ScoredMember](), min(Self.rebuiltBytesMax, removed.count * Self.bytesPerRemoval))
        for range in [0..<removed.lowerBound, min(removed.upperBound, count)..<count] {
            try visit(ranks: range) { entry in
                kept.append(entry)
                bytesLeft -= entry.member.count + 4 * RequestBudget.rowOverhead
                return bytesLeft >= 0
            }
            guard bytesLeft >= 0 else { return false }
        }
        clearForRebuild()
        ranks = RankTree()
        try fill(with: kept)
        return true
    }
}
