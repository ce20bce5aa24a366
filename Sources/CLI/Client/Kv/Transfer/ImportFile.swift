internal import Glibc

/// A file that can be read twice. A pipe is copied to a temporary file first.
final class ImportFile {
    private var descriptor: Int32
    private var start: off_t

    init(_ path: String) throws(ImportError) {
        descriptor = path == "-" ? dup(0) : open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw Self.failure("cannot open the file") }
        start = lseek(descriptor, 0, SEEK_CUR)
        guard start < 0 else { return }
        guard let copy = tmpfile() else { throw Self.failure("cannot create a temporary file") }
        defer { fclose(copy) }
        while case let chunk = try read(), !chunk.isEmpty {
            guard fwrite(chunk, 1, chunk.count, copy) == chunk.count, fflush(copy) == 0 else {
                throw Self.failure("cannot copy the input to /tmp")
            }
        }
        close(descriptor)
        (descriptor, start) = (dup(fileno(copy)), 0)
    }

    deinit { close(descriptor) }

    /// Starts from the beginning.
    func lines() -> TextLines {
        lseek(descriptor, start, SEEK_SET)
        return TextLines { [self] () throws(ImportError) in try read() }
    }

    private func read() throws(ImportError) -> [UInt8] {
        var chunk: [UInt8] = Array(repeating: 0, count: 1 << 16)
        var count: Int
        repeat { count = Glibc.read(descriptor, &chunk, chunk.count) } while count < 0 && errno == EINTR
        guard count >= 0 else { throw Self.failure("cannot read the file") }
        chunk.removeLast(chunk.count - count)
        return chunk
    }

    private static func failure(_ action: String) -> ImportError {
        ImportError("\(action): \(String(cString: strerror(errno)))")
    }
}
