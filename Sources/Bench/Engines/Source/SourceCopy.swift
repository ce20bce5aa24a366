internal import ArgumentParser
internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import Glibc

/// A private copy of the rows of a snapshot, backup or stopped node, which every engine then loads.
///
/// All shards go into one family, so each key is prefixed with its shard.
package struct SourceCopy: Codable, Sendable {
    let directory: String
    /// "snapshot", "backup" or "directory".
    let kind: String
    /// Before sampling.
    package private(set) var availableRows: Int = 0
    package private(set) var rows: Int = 0
    private(set) var keyBytes: Int = 0
    private(set) var valueBytes: Int = 0

    var bytes: Int { keyBytes + valueBytes }

    /// Reads the source twice: first to verify and size it, and then, if the whole run fits on the disk, to copy it.
    /// With `plan.keys`, it copies an evenly spaced sample. No error contains a key or value.
    ///
    /// - Parameter report: called about once per MiB with the bytes read so far.
    package static func make(
        from path: String, in directory: String, for plan: BenchPlan, report: @escaping (UInt64) -> Void = { _ in }
    ) throws -> SourceCopy {
        let progress = ReadProgress { report($0.bytes) }
        do {
            let store = try InspectedStore(path, progress)
            var copy = SourceCopy(directory: directory, kind: store.kind.rawValue)
            var bytes = 0
            try store.scanDataRows(progress) { _, key, value in
                copy.availableRows += 1
                bytes += key.count + value.count
                return true
            }
            guard copy.availableRows > 0 else {
                throw BenchError("\(path) holds no keys; choose a source with data, or omit --from")
            }
            let rows = min(copy.availableRows, plan.keys ?? .max)
            bytes = Int(Double(bytes) * Double(rows) / Double(copy.availableRows))
            try DiskSpace.require(bytes + DiskSpace.needed(plan, rows: rows, bytes: bytes), in: directory)
            try copy.write(rows, of: store, progress)
            return copy
        } catch let error as EngineError {
            throw explain(error, path: path, stage: progress.stage)
        }
    }

    static func remedy(forDamaged path: String) -> String {
        "check it with `flotilla snapshot verify \(path)`, or use another copy"
    }

    private static func explain(_ error: EngineError, path: String, stage: String) -> BenchError {
        guard case .corruption(let place) = error else {
            return BenchError(error.sentence, exitCode: error.exitCode.rawValue)
        }
        // An archive's errors name files. An engine's may quote the damaged row's key.
        let isArchive = EngineName.found(in: path) == nil && !fileExists("\(path)/engine")
        return BenchError(
            "\(InspectedStore.dataPath(path)) is damaged: \(isArchive ? place : "found while reading \(stage)"); "
                + remedy(forDamaged: path),
            exitCode: error.exitCode.rawValue)
    }

    private mutating func write(_ wanted: Int, of store: InspectedStore, _ progress: ReadProgress) throws {
        let data = try OutputFile("\(directory)/\(SourceRows.rowsFile)")
        let index = try OutputFile("\(directory)/\(SourceRows.indexFile)")
        var key: [UInt8] = []
        var previous: [UInt8] = []
        var credit = 0
        try store.scanDataRows(progress) { shard, rowKey, value in
            credit += wanted
            guard credit >= availableRows else { return true }
            credit -= availableRows
            key.removeAll(keepingCapacity: true)
            withUnsafeBytes(of: UInt16(clamping: shard).bigEndian) { key += $0 }
            key += rowKey.prefix(SourceRows.keyBytesMax - key.count)
            // The prefix costs the longest keys their last bytes, which can make two of them equal.
            guard key != previous else { return true }
            withUnsafeBytes(of: SourceRows.indexEntry(offset: bytes, keyBytes: key.count), index.append)
            key.withUnsafeBytes(data.append)
            data.append(value)
            rows += 1
            keyBytes += key.count
            valueBytes += value.count
            swap(&key, &previous)
            return data.failure == nil && index.failure == nil
        }
        withUnsafeBytes(of: SourceRows.indexEntry(offset: bytes, keyBytes: 0), index.append)
        try data.finish()
        try index.finish()
    }
}

/// A buffered file that keeps its first error for `finish`.
private final class OutputFile {
    private let path: String
    private let file: UnsafeMutablePointer<FILE>
    private(set) var failure: BenchError?

    init(_ path: String) throws {
        guard let file = fopen(path, "we") else { throw BenchError.system("creating \(path)") }
        (self.path, self.file) = (path, file)
    }

    deinit { fclose(file) }

    func append(_ bytes: UnsafeRawBufferPointer) {
        guard failure == nil, let start = bytes.baseAddress else { return }
        if fwrite(start, 1, bytes.count, file) != bytes.count { failure = .system("writing \(path)") }
    }

    /// Syncs, so that the kernel does not write the file during a measurement.
    func finish() throws {
        if let failure { throw failure }
        guard fflush(file) == 0, fdatasync(fileno(file)) == 0 else { throw BenchError.system("writing \(path)") }
    }
}
