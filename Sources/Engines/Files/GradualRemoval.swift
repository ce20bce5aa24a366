internal import FlotillaSystem
internal import Glibc
internal import Synchronization

/// Removes large files: their names at once, their blocks slice by slice on a thread of its own.
///
/// A file system that frees 64 MiB in one call, and tells the disk of it, keeps every sync on that disk waiting for 30 to 100 ms.
/// What a process holds here when it ends is freed by the system.
package enum GradualRemoval {
    private static let sliceBytes: off_t = 2 << 20
    /// Each takes a descriptor, of `DescriptorBudget.reserve`. Further ones go at once.
    private static let filesMax = 32
    /// With less, room matters more than time.
    private static let freeBytesMin: UInt64 = 8 << 30

    /// There is a thread as long as there is one of them; it is at the first.
    private static let files = Mutex<[(descriptor: Int32, bytes: UInt64)]>([])

    /// Whether so many bytes that nobody needs may stay for a while. Who asks for room doesn't know of them, so they are never much
    /// of what is free.
    package static func mayHold(_ bytes: UInt64, beside freeBytes: UInt64) -> Bool {
        freeBytes >= freeBytesMin && bytes <= freeBytes / 16
    }

    /// As `unlink`, for a file that nobody reads any more. One that has another name stays whole.
    package static func remove(_ path: String) -> Bool {
        guard let bytes = fileBytes(path), bytes > sliceBytes, let free = diskFreeBytes(path),
            case let file = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW), file >= 0
        else { return unlink(path) == 0 }
        let isRemoved = unlink(path) == 0
        if !isRemoved || !take(file, of: bytes, beside: free) { close(file) }
        return isRemoved
    }

    /// Removes a directory with everything in it, and rests after each slice of small files. On a thread that may wait.
    static func remove(directory: String) {
        let mayRest = mayHold(directoryBytes(directory), beside: diskFreeBytes(directory) ?? 0)
        var (freed, start) = (UInt64(0), ContinuousClock.now)
        removeTree(directory, itself: true) { path in
            freed += fileBytes(path) ?? 0
            guard remove(path) else { return false }
            if mayRest, freed >= sliceBytes {
                SliceRest.long.take(after: .now - start)
                (freed, start) = (0, .now)
            }
            return true
        }
    }

    private static func take(_ file: Int32, of bytes: UInt64, beside free: UInt64) -> Bool {
        files.withLock { files in
            guard files.count < filesMax, mayHold(files.reduce(bytes) { $0 + $1.bytes }, beside: free) else {
                return false
            }
            if files.isEmpty, (try? HostThread.detach(name: "remover", run)) == nil { return false }
            files.append((file, bytes))
            return true
        }
    }

    @Sendable private static func run() {
        var next = files.withLock { $0.first?.descriptor }
        while let file = next {
            shrink(file)
            close(file)
            next = files.withLock { files in
                files.removeFirst()
                return files.first?.descriptor
            }
        }
    }

    /// Down to its last slice, if it has no name.
    package static func shrink(_ file: Int32) {
        var status = stat()
        guard fstat(file, &status) == 0, status.st_nlink == 0 else { return }
        for length in stride(from: (status.st_size - 1) / sliceBytes * sliceBytes, to: 0, by: -Int(sliceBytes)) {
            let start = ContinuousClock.now
            guard ftruncate(file, length) == 0 else { return }
            SliceRest.long.take(after: .now - start)
        }
    }
}
