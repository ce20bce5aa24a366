package import Bytes

/// Puts, deletes and range deletes over any families, applied in order and atomically.
///
/// Keys and values lie one after another in one buffer, so filling a batch allocates nothing per operation.
public struct WriteBatch: Sendable {
    @usableFromInline
    enum Kind: UInt8, Sendable { case put, delete, deleteRange, deleteToEnd }

    @usableFromInline
    struct Operation: Sendable {
        @usableFromInline var kind: Kind
        @usableFromInline var mayLag: Bool
        @usableFromInline var family: FamilyID
        @usableFromInline var offset: Int
        @usableFromInline var keyCount: Int
        @usableFromInline var valueCount: Int

        @inlinable
        init(kind: Kind, mayLag: Bool, family: FamilyID, offset: Int, keyCount: Int, valueCount: Int) {
            self.kind = kind
            self.mayLag = mayLag
            self.family = family
            self.offset = offset
            self.keyCount = keyCount
            self.valueCount = valueCount
        }

        var isPointwise: Bool { kind == .put || kind == .delete }
        /// In an overlay, while the rest of its batch is written.
        var mayWait: Bool { mayLag && isPointwise }
    }

    /// One operation, as `forEach` shows it. The buffers live as long as the call.
    public enum OperationView {
        case put(FamilyID, key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)
        case delete(FamilyID, key: UnsafeRawBufferPointer)
        /// Deletes `lower..<upper`; without `upper`, to the end of the family. Does nothing when `upper <= lower`.
        case deleteRange(FamilyID, lower: UnsafeRawBufferPointer, upper: UnsafeRawBufferPointer?)
    }

    @usableFromInline var operations: [Operation] = []
    @usableFromInline var bytes: [UInt8] = []
    /// What is added from now on may be lost in a crash though the batch is written `.logged`: it follows from what the
    /// batch, or one before it, makes durable.
    public var mayLag = false

    /// A buffer up to this size is reused. Faulting in a new one costs more than filling it.
    static let keptBytesMax: Int = 8 << 20

    public init() {}

    public var isEmpty: Bool { operations.isEmpty }
    /// Operations in the batch.
    public var count: Int { operations.count }
    /// Bytes of keys and values in the batch.
    public var byteCount: Int { bytes.count }

    @inlinable
    public mutating func put(_ family: FamilyID, key: some Collection<UInt8>, value: some Collection<UInt8>) {
        add(.put, family, key, value)
    }

    /// A put whose value has two parts, which needn't be joined first.
    package mutating func put(_ family: FamilyID, key: UnsafeRawBufferPointer, head: [UInt8], tail: [UInt8]) {
        add(.put, family, key, head)
        add(tail)
        operations[operations.count - 1].valueCount += tail.count
    }

    /// A put that is made in the batch's own buffer.
    package mutating func put(_ family: FamilyID, key: ByteWriter.Appending, value: ByteWriter.Appending) {
        var writer = ByteWriter()
        swap(&writer.bytes, &bytes)
        let offset = writer.bytes.count
        key(&writer)
        let keyEnd = writer.bytes.count
        value(&writer)
        swap(&writer.bytes, &bytes)
        operations.append(
            Operation(
                kind: .put, mayLag: mayLag, family: family, offset: offset, keyCount: keyEnd - offset,
                valueCount: bytes.count - keyEnd))
    }

    @inlinable
    public mutating func delete(_ family: FamilyID, key: some Collection<UInt8>) {
        add(.delete, family, key, EmptyCollection())
    }

    /// Deletes every key in `lower..<upper`; without `upper`, every key from `lower` on.
    public mutating func deleteRange(_ family: FamilyID, from lower: some Collection<UInt8>, to upper: [UInt8]?) {
        if let upper {
            add(.deleteRange, family, lower, upper)
        } else {
            add(.deleteToEnd, family, lower, EmptyCollection())
        }
    }

    public mutating func append(_ other: WriteBatch) {
        let base = bytes.count
        bytes.append(contentsOf: other.bytes)
        operations.reserveCapacity(operations.count + other.operations.count)
        for var operation in other.operations {
            operation.offset += base
            operations.append(operation)
        }
    }

    /// Makes room for so many operations, and bytes of their keys and values, in all.
    public mutating func reserve(operations count: Int, bytes byteCount: Int) {
        operations.reserveCapacity(count)
        bytes.reserveCapacity(byteCount)
    }

    public mutating func removeAll(keepingCapacity: Bool = true) {
        operations.removeAll(keepingCapacity: keepingCapacity)
        bytes.removeAll(keepingCapacity: keepingCapacity)
    }

    /// Keeps only the first `count` operations.
    package mutating func truncate(to count: Int) {
        guard count < operations.count else { return }
        bytes.removeLast(bytes.count - operations[count].offset)
        operations.removeLast(operations.count - count)
    }

    /// Removes those of the operations that may lag. Their bytes stay in the buffer.
    package mutating func removeLagging(at positions: [Int]) {
        var isRemoved = [Bool](repeating: false, count: count)
        for position in positions { isRemoved[position] = operations[position].mayWait }
        var kept = 0
        for position in isRemoved.indices where !isRemoved[position] {
            operations[kept] = operations[position]
            kept += 1
        }
        operations.removeLast(count - kept)
    }

    /// The positions of the puts and single-key deletes.
    package var pointOperations: [Int] { operations.indices.filter { operations[$0].isPointwise } }

    /// Empties it for the next writes, with its room, unless that is unusually large.
    package mutating func recycle() {
        operations.recycle()
        bytes.recycle(bytesMax: Self.keptBytesMax)
    }

    /// Shows the value of the operation that was added last, which is a put.
    package func withLastValue(_ body: (UnsafeRawBufferPointer) -> Bool) -> Bool {
        let count = operations.last?.valueCount ?? 0
        return bytes.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0.suffix(count))) }
    }

    /// Of the put or the delete that was added as this one, from 0.
    package func key(at number: Int) -> (family: FamilyID, key: [UInt8]) {
        let operation = operations[number]
        return (operation.family, Array(bytes[operation.offset..<operation.offset + operation.keyCount]))
    }

    /// Likewise; `nil` of a delete, and with `.keys` an empty one of a put.
    package func value(at number: Int, reading contents: CursorContents = .pairs) -> [UInt8]? {
        let operation = operations[number]
        guard operation.kind == .put else { return nil }
        let start = operation.offset + operation.keyCount
        return contents == .keys ? [] : Array(bytes[start..<start + operation.valueCount])
    }

    /// The families that the batch writes to.
    public var families: Set<FamilyID> { Set(operations.map(\.family)) }

    @inlinable
    mutating func add(
        _ kind: Kind, _ family: FamilyID, _ key: some Collection<UInt8>, _ value: some Collection<UInt8>
    ) {
        let offset = bytes.count
        add(key)
        let keyCount = bytes.count - offset
        add(value)
        operations.append(
            Operation(
                kind: kind, mayLag: mayLag, family: family, offset: offset, keyCount: keyCount,
                valueCount: bytes.count - offset - keyCount))
    }

    /// As a buffer where that can be had: it needn't be held on to.
    @inlinable @inline(__always)
    mutating func add(_ more: some Collection<UInt8>) {
        let isAdded: Void? = more.withContiguousStorageIfAvailable {
            bytes.append(contentsOf: UnsafeRawBufferPointer($0))
        }
        if isAdded == nil { bytes.append(contentsOf: more) }
    }

    /// Visits the operations in the order in which they were added.
    public func forEach<Failure: Error>(_ body: (OperationView) throws(Failure) -> Void) throws(Failure) {
        try forEachOperation { (operation, key, value) throws(Failure) in
            switch operation.kind {
            case .put: try body(.put(operation.family, key: key, value: value))
            case .delete: try body(.delete(operation.family, key: key))
            case .deleteRange: try body(.deleteRange(operation.family, lower: key, upper: value))
            case .deleteToEnd: try body(.deleteRange(operation.family, lower: key, upper: nil))
            }
        }
    }

    /// Visits the operations with their key, or lower bound, and their value, or upper bound.
    @inline(__always)
    func forEachOperation<Failure: Error>(
        _ body: (Operation, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws(Failure) -> Void
    ) throws(Failure) {
        var failure: Failure?
        bytes.withUnsafeBytes { all in
            for operation in operations {
                let valueStart = operation.offset + operation.keyCount
                do throws(Failure) {
                    try body(
                        operation, UnsafeRawBufferPointer(rebasing: all[operation.offset..<valueStart]),
                        UnsafeRawBufferPointer(rebasing: all[valueStart..<valueStart + operation.valueCount]))
                } catch {
                    failure = error
                    return
                }
            }
        }
        if let failure { throw failure }
    }

    /// The operations, and the keys and values that they point into for as long as the call lasts.
    func withOperations<Failure: Error>(
        _ body: ([Operation], UnsafeRawBufferPointer) throws(Failure) -> Void
    ) throws(Failure) {
        var failure: Failure?
        bytes.withUnsafeBytes { all in
            do throws(Failure) { try body(operations, all) } catch { failure = error }
        }
        if let failure { throw failure }
    }

    /// About what an engine needs to keep the operations that needn't be on disk.
    func waitingBytes(_ durability: Durability) -> Int {
        switch durability {
        case .buffered: byteCount + 64 * count
        case .logged: operations.contains(where: \.mayLag) ? byteCount + 64 * count : 0
        case .synced: 0
        }
    }

    /// No range deletes.
    var isPointwise: Bool { operations.allSatisfy(\.isPointwise) }

    /// Throws `familyMissing`, `tooLarge` beyond ``EngineLimits``, or `unsupported` for an empty key.
    public func validate(_ exists: (FamilyID) -> Bool) throws(EngineError) {
        var known: FamilyID?
        for operation in operations {
            // Runs of one family are the rule; asking once for each run keeps this off the profile.
            if operation.family != known {
                guard exists(operation.family) else { throw .familyMissing(operation.family) }
                known = operation.family
            }
            guard operation.isPointwise else { continue }
            if operation.keyCount == 0 { throw .unsupported("an empty key") }
            if operation.keyCount > EngineLimits.keyBytesMax {
                throw .tooLarge(what: "key", bytes: operation.keyCount, limit: EngineLimits.keyBytesMax)
            }
            if operation.valueCount > EngineLimits.valueBytesMax {
                throw .tooLarge(what: "value", bytes: operation.valueCount, limit: EngineLimits.valueBytesMax)
            }
        }
    }
}
