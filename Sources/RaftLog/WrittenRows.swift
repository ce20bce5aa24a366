internal import Engines

/// What a batch has written, for whoever reads it back; `nil` is a deleted row. Most batches never do, so rows are only listed
/// until somebody asks.
///
/// A class, since asking sorts them in. Whoever writes has it alone.
final class WrittenRows {
    private struct Key: Hashable {
        var bytes: [UInt8]

        /// An array would be hashed byte by byte.
        func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }
    }

    /// A tuple would be taken apart by its description at run time.
    private struct Row {
        var family: FamilyID
        var key: [UInt8]
        var value: [UInt8]?
    }

    private var listed: [Row] = []
    private var families: [FamilyID: [Key: [UInt8]?]] = [:]

    func copy() -> WrittenRows {
        let copy = WrittenRows()
        (copy.listed, copy.families) = (listed, families)
        return copy
    }

    func reserve(_ count: Int) { listed.reserveCapacity(count) }

    func set(_ family: FamilyID, _ key: [UInt8], _ value: [UInt8]?) {
        listed.append(Row(family: family, key: key, value: value))
    }

    func forget(_ family: FamilyID) {
        sortIn()
        families[family] = nil
    }

    /// `nil`: it wasn't written.
    func find(_ family: FamilyID, _ key: [UInt8]) -> [UInt8]?? {
        sortIn()
        guard let rows = families[family] else { return nil }
        return rows[Key(bytes: key)]
    }

    /// Those of `lower..<upper`, in order.
    func rows(_ family: FamilyID, lower: [UInt8], upper: [UInt8]?) -> [(key: [UInt8], value: [UInt8]?)] {
        sortIn()
        var found: [(key: [UInt8], value: [UInt8]?)] = []
        for (key, value) in families[family] ?? [:] where !key.bytes.lexicographicallyPrecedes(lower) {
            if upper.map({ key.bytes.lexicographicallyPrecedes($0) }) ?? true { found.append((key.bytes, value)) }
        }
        return found.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }

    private func sortIn() {
        guard !listed.isEmpty else { return }
        for row in listed { families[row.family, default: [:]][Key(bytes: row.key)] = .some(row.value) }
        listed.removeAll(keepingCapacity: true)
    }
}
