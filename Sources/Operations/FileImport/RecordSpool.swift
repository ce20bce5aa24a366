internal import Bytes
internal import FlotillaDataModel
internal import Glibc
internal import Keyspace

/// Checked records in an unnamed temporary file, so that an import need not parse and check them again.
///
/// The file is a series of blocks, each preceded by its length. All records are appended before the first is read.
package final class RecordSpool {
    private static let blockBytes: Int = 256 << 10
    private static let writeFailure: String = "cannot copy the input to /tmp"

    private let file: UnsafeMutablePointer<FILE>
    private var writer: ByteWriter = ByteWriter()
    private var reader: ByteReader = ByteReader([], place: "records")
    /// The size of the file.
    private(set) var bytes: Int = 0

    package init() throws(ImportError) {
        guard let file = tmpfile() else { throw ImportError(failed: "cannot create a temporary file") }
        self.file = file
    }

    deinit { fclose(file) }

    package func append(_ record: TransferRecord) throws(ImportError) {
        writer.blob(record.key)
        writer.blob(record.value)
        record.expiry.encode(to: &writer)
        writer.optional(record.collection) { writer, part in
            writer.byte(part.type.rawValue)
            writer.byte(part.isContinuation ? 1 : 0)
            writer.varint(part.items.count)
            for item in part.items {
                writer.varint(item.count)
                for element in item { writer.blob(element) }
            }
        }
        if writer.bytes.count >= Self.blockBytes { try writeBlock() }
    }

    /// Ends the appending, and prepares to read from the first record.
    package func finish() throws(ImportError) {
        if !writer.bytes.isEmpty { try writeBlock() }
        guard fflush(file) == 0, fseek(file, 0, SEEK_SET) == 0 else { throw ImportError(failed: Self.writeFailure) }
    }

    package func next() throws(ImportError) -> TransferRecord? {
        if reader.isAtEnd {
            var count = 0
            guard fread(&count, MemoryLayout<Int>.size, 1, file) == 1 else {
                if ferror(file) == 0 { return nil }
                throw ImportError(failed: "cannot read the copy in /tmp")
            }
            var block = [UInt8](repeating: 0, count: count)
            guard fread(&block, count, 1, file) == 1 else { throw ImportError(failed: "cannot read the copy in /tmp") }
            reader = ByteReader(block, place: "records")
        }
        do { return try Self.record(from: &reader) } catch { throw ImportError("the copy in /tmp is damaged") }
    }

    private func writeBlock() throws(ImportError) {
        var count = writer.bytes.count
        guard fwrite(&count, MemoryLayout<Int>.size, 1, file) == 1, fwrite(writer.bytes, count, 1, file) == 1 else {
            throw ImportError(failed: Self.writeFailure)
        }
        bytes += count
        writer.bytes.removeAll(keepingCapacity: true)
    }

    private static func record(from reader: inout ByteReader) throws -> TransferRecord {
        let (key, value, expiry) = (try reader.blob(), try reader.blob(), try KeyLifetime(from: &reader))
        guard try reader.byte() != 0 else { return TransferRecord(key: key, value: value, expiry: expiry) }
        guard let type = ValueType(rawValue: try reader.byte()) else { throw CodingError("records") }
        let isContinuation = try reader.byte() != 0
        let items = try (0..<reader.count()).map { _ in try (0..<reader.count()).map { _ in try reader.blob() } }
        return TransferRecord(
            key: key, collection: CollectionPart(type, items: items, isContinuation: isContinuation), expiry: expiry)
    }
}
