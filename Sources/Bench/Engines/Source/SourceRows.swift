internal import Engines
internal import Glibc

/// The rows that `SourceCopy` wrote, by number and in key order. They are mapped, so they take no heap memory.
final class SourceRows: @unchecked Sendable {
    /// Keys and values, back to back.
    static let rowsFile: String = "rows"
    /// One `indexEntry` per row, and a last one for the end of the rows.
    static let indexFile: String = "index"
    /// Fits the LMDB library, which `--raw` calls, and leaves one byte for deriving a key that does not exist.
    static let keyBytesMax: Int = 510

    private let rows: MappedFile
    private let index: MappedFile

    init(directory: String) throws {
        rows = try MappedFile("\(directory)/\(Self.rowsFile)")
        index = try MappedFile("\(directory)/\(Self.indexFile)")
    }

    static func indexEntry(offset: Int, keyBytes: Int) -> Int { offset << 16 | keyBytes }

    var count: Int { index.bytes.count / MemoryLayout<Int>.size - 1 }

    /// The bytes of all earlier rows. `row` may be `count`.
    func offset(_ row: Int) -> Int { entry(row) >> 16 }
    func key(_ row: Int) -> UnsafeRawBufferPointer { .init(rebasing: rows.bytes[offset(row)..<keyEnd(row)]) }
    func value(_ row: Int) -> UnsafeRawBufferPointer { .init(rebasing: rows.bytes[keyEnd(row)..<offset(row + 1)]) }

    private func keyEnd(_ row: Int) -> Int { offset(row) + entry(row) & 0xffff }
    private func entry(_ row: Int) -> Int {
        index.bytes.load(fromByteOffset: row * MemoryLayout<Int>.size, as: Int.self)
    }
}

private struct MappedFile: ~Copyable {
    let bytes: UnsafeRawBufferPointer

    init(_ path: String) throws {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw BenchError.system("opening \(path)") }
        defer { close(file) }
        let count = Int(fileBytes(path) ?? 0)
        let start = mmap(nil, count, PROT_READ, MAP_SHARED, file, 0)
        guard start != MAP_FAILED else { throw BenchError.system("mapping \(path)") }
        bytes = UnsafeRawBufferPointer(start: start, count: count)
    }

    deinit { munmap(UnsafeMutableRawPointer(mutating: bytes.baseAddress), bytes.count) }
}
