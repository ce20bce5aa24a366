internal import Bytes
internal import Engines

/// Which operations of a batch have written which rows, for whoever reads them back. Most batches never do, so operations are only
/// listed until somebody asks. Keys and values are the batch's.
///
/// A class, since asking sorts them in. Whoever writes has it alone.
final class WrittenRows {

    private var listed: [Int] = []
    /// The last operation of each row.
    private var families: [FamilyID: RowMap<Int>] = [:]
    /// The operations that a later one is known to overwrite.
    private(set) var overwritten: [Int] = []

    func copy() -> WrittenRows {
        let copy = WrittenRows()
        (copy.listed, copy.families, copy.overwritten) = (listed, families, overwritten)
        return copy
    }

    func recycle() {
        listed.recycle()
        overwritten.recycle()
        families = [:]
    }

    func reserve(_ count: Int) { listed.reserveCapacity(count) }

    /// A put or a delete.
    func add(operation: Int) { listed.append(operation) }

    func forget(_ family: FamilyID, of batch: WriteBatch) {
        sortIn(batch)
        families[family] = nil
    }

    /// `nil`: it wasn't written; `.some(nil)`: it was deleted.
    func find(_ family: FamilyID, _ key: [UInt8], in batch: WriteBatch, reading contents: CursorContents = .pairs)
        -> [UInt8]??
    {
        sortIn(batch)
        guard let operation = families[family]?[key] else { return nil }
        return .some(batch.value(at: operation, reading: contents))
    }

    /// Those of `lower..<upper`, in order.
    func keys(_ family: FamilyID, lower: [UInt8], upper: [UInt8]?, in batch: WriteBatch) -> ArraySlice<[UInt8]> {
        sortIn(batch)
        return families[family]?.keys(from: lower, to: upper) ?? []
    }

    private func sortIn(_ batch: WriteBatch) {
        guard !listed.isEmpty else { return }
        for operation in listed {
            let (family, key) = batch.key(at: operation)
            if let previous = families[family, default: RowMap()].set(key, operation) { overwritten.append(previous) }
        }
        listed.removeAll(keepingCapacity: true)
    }
}
