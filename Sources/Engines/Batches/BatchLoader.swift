/// Collects sorted rows into write batches, so that other writers get their turn between two of them.
final class BatchLoader: FamilyLoader {
    /// The last batch must make all rows durable.
    typealias Write = (WriteBatch, _ isLast: Bool) throws(EngineError) -> Void

    private let engine: any StorageEngine
    private let family: FamilyID
    private let pace: LoadPace?
    private let write: Write
    @exclusivity(unchecked) private var batchBytes: Int = LoadPace.sliceBytesShared
    @exclusivity(unchecked) var batch: WriteBatch = WriteBatch()

    init(_ engine: any StorageEngine, _ family: FamilyID, pace: LoadPace?, write: @escaping Write) {
        (self.engine, self.family, self.pace, self.write) = (engine, family, pace, write)
    }

    /// Uses ordinary writes.
    convenience init(_ engine: any StorageEngine, _ family: FamilyID) {
        self.init(engine, family, pace: nil) { (batch, isLast) throws(EngineError) in
            try engine.write(batch, durability: isLast ? .synced : .buffered)
        }
    }

    func add(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) throws(EngineError) {
        batch.put(family, key: key, value: value)
        try writeIfFull()
    }

    func writeIfFull() throws(EngineError) {
        guard batch.byteCount >= batchBytes else { return }
        try write(batch, false)
        batch.removeAll()
        batchBytes = pace?.sliceBytes ?? batchBytes
    }

    func finish() throws(EngineError) { try write(batch, true) }
    func abandon() { engine.recreateFamily(family) }
}
