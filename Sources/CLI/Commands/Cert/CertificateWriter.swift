import Engines
import FlotillaInspect
import FlotillaOpenSSL
import FlotillaTLS
import FoundationEssentials
import Glibc

/// Writes certificate files. Each file is replaced atomically, because running nodes poll them.
enum CertificateWriter {
    static func exists(_ files: CertificateFiles.Pair) -> Bool {
        [files.certificate, files.key].contains { FileManager.default.fileExists(atPath: $0) }
    }

    /// Stages both files first, so that a full disk leaves the previous pair intact.
    static func save(_ issued: CertificateAuthority.Issued, as files: CertificateFiles.Pair) throws {
        let key: String = try stage(issued.key, for: files.key, mode: 0o600)
        defer { unlink(key) }
        try save(certificates: issued.certificate, as: files.certificate)
        try install(key, as: files.key)
    }

    static func save(certificates: String, as path: String) throws {
        let staged: String = try stage(certificates, for: path, mode: 0o644)
        defer { unlink(staged) }
        try install(staged, as: path)
    }

    static func save(secret: String, as path: String) throws {
        let staged: String = try stage(secret, for: path, mode: 0o600)
        defer { unlink(staged) }
        try install(staged, as: path)
    }

    private static func stage(_ text: String, for path: String, mode: mode_t) throws -> String {
        try makeDirectories(parent(of: path))
        let staged: String = "\(path).\(UInt32.random(in: .min ... .max)).tmp"
        let file: Int32 = open(staged, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
        guard file >= 0 else { throw failure(path) }
        defer { close(file) }
        let owner = FileOwner(of: fileExists(path) ? path : parent(of: path))
        // A short write sets no error.
        errno = ENOSPC
        guard owner?.assign(descriptor: file) != false, write(file, text, text.utf8.count) == text.utf8.count,
            fsync(file) == 0
        else {
            defer { unlink(staged) }
            throw failure(path)
        }
        return staged
    }

    private static func install(_ staged: String, as path: String) throws {
        guard rename(staged, path) == 0 else { throw failure(path) }
        try syncDirectory(parent(of: path))
    }

    private static func parent(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
    }

    private static func failure(_ path: String) -> TLSError {
        TLSError("can't write \(path): \(String(cString: strerror(errno)))")
    }
}
