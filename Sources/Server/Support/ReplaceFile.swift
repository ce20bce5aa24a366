internal import Engines
internal import Glibc

/// Replaces a small file atomically and durably.
func replaceFile(_ name: String, in directory: String, with bytes: [UInt8]) async throws {
    try await offload {
        let path = "\(directory)/\(name)"
        try writeFile(path + ".new", bytes, sync: true)
        guard rename(path + ".new", path) == 0 else { throw ioError(path) }
        try syncDirectory(directory)
    }
}
