extension KeyRecord {
    /// Upper estimates of a pop's cost: a move reads, writes and returns its element, and a sorted set updates counts.
    private static let (costPerByte, popCost, sortedPopCost): (Int, Int, Int) = (4, 1 << 10, 8 << 10)

    /// The elements that one batch of blocked clients could take, up to `limit`. It stays within the batch's budget,
    /// because the rest of a truncated batch would be overtaken by the batches behind it.
    ///
    /// - Parameter group: for a stream, the consumer group.
    /// - Returns: `nil` for another type or a missing consumer group.
    package func availableElements(for group: [UInt8], limit: Int, in source: any RowSource) throws -> Int? {
        if type != .stream, elementCount == 1 { return 1 }
        let rows = ElementRows(source, RequestBudget(isLogged: false))
        var available = limit
        // Clients may pop from either end.
        for reverse in type == .stream ? [false] : [false, true] {
            var (count, cost) = (0, 0)
            func take(_ element: [UInt8], fixedCost: Int = Self.popCost) -> Bool {
                count += 1
                cost += fixedCost + Self.costPerByte * element.count
                return count < available && cost < RequestBudget.batchCostMax
            }
            switch type {
            case .list:
                let list = try ListValue([], self, in: rows)
                try list.visit(0..<list.count, reverse: reverse) { take($1) }
            case .sortedSet:
                try SortedSetValue([], self, in: rows).visitSorted(reverse: reverse) {
                    take($0.member, fixedCost: Self.sortedPopCost)
                }
            case .stream:
                let stream = try StreamValue([], self, in: rows)
                guard let start = try StreamGroup.find(group, in: stream)?.lastDelivered.next else { return nil }
                try stream.visit(from: start) { take($1) }
            default: return nil
            }
            available = count
        }
        return available
    }
}
