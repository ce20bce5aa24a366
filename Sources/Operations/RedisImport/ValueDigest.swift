package import FlotillaDataModel

/// A 64-bit summary of a value, for comparisons within one process. Only in a list does the order of items matter.
package struct ValueDigest: Equatable, Sendable {
    private let type: ValueType
    private var count: Int = 0
    private var sum: Int = 0

    package init(_ type: ValueType, _ items: [CollectionPage.Item] = []) {
        self.type = type
        add(items)
    }

    package mutating func add(_ items: [CollectionPage.Item]) {
        for var item in items {
            var hasher = Hasher()
            switch type {
            case .list: hasher.combine(count)
            // Servers format scores differently.
            case .sortedSet: hasher.combine(Double(String(decoding: item.removeLast(), as: UTF8.self)))
            // These times are derived from idle times, so each reading differs.
            case .stream where item[0].elementsEqual("consumer".utf8): item.remove(at: 3)
            case .stream where item[0].elementsEqual("pending".utf8): item.remove(at: 4)
            default: break
            }
            for string in item {
                hasher.combine(string.count)
                string.withUnsafeBytes { hasher.combine(bytes: $0) }
            }
            (count, sum) = (count + 1, sum &+ hasher.finalize())
        }
    }
}
