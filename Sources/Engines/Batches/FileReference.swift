internal import Glibc

/// Replaces a batch between replicas on one host. The sender writes the data to a file, which the receiver takes.
///
/// The body is the size of the batch in four bytes, and the file's path. Only a table's last batch has a path.
package enum FileReference {
    private static let magic: [UInt8] = Array("FSF1".utf8)
    /// A path is REPLICA/staging/out-N/FILE, below the directory of the host's replicas.
    private static let pathComponents: Int = 4
    private static let pathOffset: Int = PortableChunk.headerBytes + 4

    /// Its row count is that of the batch.
    package static func make(for batch: [UInt8], in path: String?) -> [UInt8] {
        var reference = magic + batch[magic.count..<PortableChunk.headerBytes]
        withUnsafeBytes(of: UInt32(batch.count).littleEndian) { reference += $0 }
        reference += (path ?? "").split(separator: "/").suffix(pathComponents).joined(separator: "/").utf8
        ExportBatch.seal(&reference, rowCount: ExportBatch.rowCount(batch))
        return reference
    }

    package static func isOne(_ batch: [UInt8]) -> Bool { batch.count >= pathOffset && batch.starts(with: magic) }

    package static func name(in reference: [UInt8]) -> String {
        String(decoding: reference.dropFirst(pathOffset), as: UTF8.self)
    }

    /// The errors of this type are all `unsupported`, because the data can still be sent without files.
    ///
    /// - Parameter directory: any directory in the receiver's node directory.
    private static func path(in reference: [UInt8], beside directory: String) throws(EngineError) -> String? {
        let name = name(in: reference)
        guard !name.isEmpty else { return nil }
        let parts = name.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == pathComponents, !name.utf8.contains(0), parts.allSatisfy({ $0.first ?? "." != "." }),
            parts[1] == "staging", parts[2].hasPrefix("out-")
        else { throw .unsupported("the file reference \(name.debugDescription)") }
        return (directory.split(separator: "/", omittingEmptySubsequences: false).dropLast(2) + parts)
            .joined(separator: "/")
    }

    /// Reads and deletes the file of a portable chunk.
    package static func takeChunk(_ reference: [UInt8], beside directory: String) throws(EngineError) -> [UInt8] {
        guard let path = try path(in: reference, beside: directory) else { throw .unsupported("an empty reference") }
        defer { unlink(path) }
        do { return try readFile(path, limit: ExportBatch.bytesMax) } catch { throw .unsupported("\(error)") }
    }

    static func moveTable(_ reference: [UInt8], beside directory: String, to target: String) throws(EngineError) -> Bool
    {
        guard let path = try path(in: reference, beside: directory) else { return false }
        guard rename(path, target) == 0 else { throw .unsupported("\(ioError("moving \(path)"))") }
        return true
    }
}
