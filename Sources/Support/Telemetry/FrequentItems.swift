/// The items that come up most often among any number of them, in bounded room: the Space-Saving algorithm of Metwally, Agrawal
/// and El Abbadi (ICDT 2005). Whatever is more than one in `capacity` of all is there; counts are too high by `error` at most.
package struct FrequentItems: Sendable {
    package struct Item: Sendable, Equatable {
        package var name: [UInt8]
        package var reads: UInt64 = 0
        package var writes: UInt64 = 0
        /// Of what its count may be too high.
        package var error: UInt64 = 0

        package var count: UInt64 { reads + writes + error }
    }

    private let capacity: Int
    private var items: [Item] = []
    private var places: [[UInt8]: Int] = [:]

    package init(capacity: Int) { self.capacity = capacity }

    package mutating func note(_ name: [UInt8], isWrite: Bool) {
        let place: Int
        if let known = places[name] {
            place = known
        } else if items.count < capacity {
            place = items.count
            items.append(Item(name: name))
        } else {
            // It may have been as many as the one whose place it takes, and nobody knows.
            guard let least = items.indices.min(by: { items[$0].count < items[$1].count }) else { return }
            places[items[least].name] = nil
            items[least] = Item(name: name, error: items[least].count)
            place = least
        }
        places[name] = place
        if isWrite { items[place].writes += 1 } else { items[place].reads += 1 }
    }

    /// Those that came up most, by what is certain of them.
    package func top(_ count: Int) -> [Item] {
        Array(
            items.sorted { ($0.reads + $0.writes, $1.name.count) > ($1.reads + $1.writes, $0.name.count) }.prefix(count)
        )
    }
}
