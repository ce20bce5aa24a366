internal import Glibc

/// A file that is read or written piece by piece, from an offset on.
package struct FilePieces: ~Copyable, Sendable {
    private let descriptor: Int32
    private let path: String

    package init(reading path: String, from offset: UInt64) throws(EngineError) {
        descriptor = try Self.open(path, O_RDONLY) { lseek($0, off_t(clamping: offset), SEEK_SET) >= 0 }
        self.path = path
    }

    /// Of what is there, only what lies before the offset stays.
    package init(writing path: String, from offset: UInt64) throws(EngineError) {
        descriptor = try Self.open(path, O_WRONLY) {
            // ext4 takes a file that is cut to nothing for one that is being replaced, and writes it out when it is closed.
            lseek($0, 0, SEEK_END) == offset
                || ftruncate($0, off_t(clamping: offset)) == 0 && lseek($0, 0, SEEK_END) >= 0
        }
        self.path = path
    }

    private static func open(
        _ path: String, _ access: Int32, _ prepare: (Int32) -> Bool
    ) throws(EngineError) -> Int32 {
        let descriptor = Glibc.open(path, access | O_CLOEXEC)
        guard descriptor >= 0 else { throw ioError("opening \(path)") }
        if prepare(descriptor) { return descriptor }
        let error = ioError("opening \(path)")
        close(descriptor)
        throw error
    }

    deinit { close(descriptor) }

    /// The next bytes, at most as many as there is room for; 0 at the end.
    package func read(into buffer: UnsafeMutableRawBufferPointer) throws(EngineError) -> Int {
        while true {
            let count = Glibc.read(descriptor, buffer.baseAddress, buffer.count)
            if count >= 0 { return count }
            guard errno == EINTR else { throw ioError("reading \(path)") }
        }
    }

    package func write(_ bytes: UnsafeRawBufferPointer) throws(EngineError) {
        var rest = bytes
        while !rest.isEmpty {
            let count = Glibc.write(descriptor, rest.baseAddress, rest.count)
            guard count >= 0 || errno == EINTR else { throw ioError("writing \(path)") }
            if count > 0 { rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(count)) }
        }
    }
}
