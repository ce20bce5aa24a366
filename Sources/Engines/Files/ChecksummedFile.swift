internal import Glibc

/// A new file of an export, whose checksum is computed while it is written.
final class ChecksummedFile {
    private let path: String
    private let buffered: Int32
    /// Syncs only the bytes written through it. An fsync would also write all earlier ones, while the log waits.
    private let synced: Int32
    private(set) var entry: FamilyManifest.File

    init(_ name: String, in directory: String) throws(EngineError) {
        path = "\(directory)/\(name)"
        entry = FamilyManifest.File(name: name, bytes: 0, crc32c: 0)
        buffered = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        synced = buffered < 0 ? -1 : open(path, O_WRONLY | O_DSYNC | O_CLOEXEC)
        guard synced >= 0 else { throw ioError("creating \(path)") }
    }

    deinit { for descriptor in [buffered, synced] where descriptor >= 0 { close(descriptor) } }

    func append(_ bytes: UnsafeRawBufferPointer, sync: Bool) throws(EngineError) {
        entry.crc32c = crc32c(bytes, continuing: entry.crc32c)
        var rest = bytes
        while !rest.isEmpty {
            let count = pwrite(sync ? synced : buffered, rest.baseAddress, rest.count, off_t(entry.bytes))
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw ioError("writing \(path)") }
            entry.bytes += UInt64(count)
            rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(count))
        }
    }
}
