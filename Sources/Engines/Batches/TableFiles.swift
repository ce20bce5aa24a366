/// Joins native batches into table files. The last byte of a batch is 1 if its table ends there.
///
/// One thread uses an instance at a time.
package final class TableFiles: @unchecked Sendable {
    private let directory: String
    private var file: ChecksummedFile?
    private var count: Int = 0

    package init(in directory: String) { self.directory = directory }

    var hasPartialTable: Bool { file != nil }

    /// Returns the path of the table, once it is complete.
    package func append(_ batch: [UInt8]) throws(EngineError) -> String? {
        let table = if let file { file } else { try ChecksummedFile("\(count).sst", in: directory) }
        file = table
        // One fsync of the whole table would delay the logs on this disk.
        try batch.dropFirst(PortableChunk.headerBytes).dropLast().withUnsafeBufferPointer {
            (bytes) throws(EngineError) in
            try table.append(UnsafeRawBufferPointer(bytes), sync: true)
        }
        guard batch.last == 1 else { return nil }
        (file, count) = (nil, count + 1)
        return "\(directory)/\(table.entry.name)"
    }

    /// Returns the new path of the reference's table, if it has one.
    func take(_ reference: [UInt8], beside engine: String) throws(EngineError) -> String? {
        let path = "\(directory)/\(count).sst"
        guard try FileReference.moveTable(reference, beside: engine, to: path) else { return nil }
        count += 1
        return path
    }
}
