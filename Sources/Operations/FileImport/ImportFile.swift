internal import Glibc

/// An imported file, or standard input.
final class ImportFile {
    private static let chunkBytes: Int = 1 << 16

    private let descriptor: Int32
    /// Negative for a pipe.
    private let start: off_t

    init(_ path: String) throws(ImportError) {
        descriptor = path == "-" ? dup(0) : open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw ImportError(failed: "cannot open the file") }
        start = lseek(descriptor, 0, SEEK_CUR)
    }

    deinit { close(descriptor) }

    var canBeReadAgain: Bool { start >= 0 }

    /// Starts from the beginning, if the file can be read again.
    func lines() -> TextLines {
        if canBeReadAgain { lseek(descriptor, start, SEEK_SET) }
        var hasEnded = false
        return TextLines { [self] () throws(ImportError) in
            // A terminal reports its end only once.
            let chunk = hasEnded ? [] : try read()
            hasEnded = chunk.count < Self.chunkBytes
            return chunk
        }
    }

    /// Only the last chunk is short, since the first one decides the text encoding.
    private func read() throws(ImportError) -> [UInt8] {
        var (chunk, filled) = ([UInt8](repeating: 0, count: Self.chunkBytes), 0)
        while filled < chunk.count {
            let count = chunk[filled...].withUnsafeMutableBytes { Glibc.read(descriptor, $0.baseAddress, $0.count) }
            if count == 0 { break }
            guard count > 0 || errno == EINTR else { throw ImportError(failed: "cannot read the file") }
            filled += max(0, count)
        }
        chunk.removeLast(chunk.count - filled)
        return chunk
    }
}

extension ImportError {
    /// Adds the cause from `errno`.
    init(failed action: String) { self.init("\(action): \(String(cString: strerror(errno)))") }
}
