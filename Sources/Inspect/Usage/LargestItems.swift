/// The largest items so far. Of equal items, the earlier ones stay.
struct LargestItems<Item> {
    private let limit: Int
    /// Largest first.
    private var held: [(size: Int, item: Item)] = []

    init(limit: Int) { self.limit = limit }

    var items: [Item] { held.map(\.item) }

    /// Evaluates `item` only if it is kept.
    mutating func add(size: Int, _ item: @autoclosure () -> Item) {
        if held.count == limit {
            guard limit > 0, size > held[limit - 1].size else { return }
            held.removeLast()
        }
        held.insert((size, item()), at: held.firstIndex { $0.size < size } ?? held.count)
    }
}
