#if RocksDB
    internal import FlotillaSystem
    internal import Glibc

    /// A short `OPTIONS` file for RocksDB's own tools. Flotilla never reads it, so it is not synced and errors are ignored.
    ///
    /// `ldb` aborts on a MANIFEST that tracks WAL files, unless the newest `OPTIONS` file enables the tracking. It then opens
    /// exactly the column families that this file lists.
    struct RocksDBOptionsFile {
        private static let prefix: String = "OPTIONS-"
        private static let header: String = """
            [Version]
            rocksdb_version=7.8.0
            options_file_version=1.1
            [DBOptions]
            track_and_verify_wals_in_manifest=true
            [CFOptions "default"]

            """

        private let path: String

        /// Chooses a number above those of the existing files. RocksDB deletes all but the newest two.
        init(directory: String) {
            let numbers = (directoryEntries(directory) ?? []).compactMap {
                $0.hasPrefix(Self.prefix) ? UInt64($0.dropFirst(Self.prefix.count)) : nil
            }
            let digits = String((numbers.max() ?? 0) &+ 1)
            path = "\(directory)/\(Self.prefix)\(String(repeating: "0", count: max(0, 6 - digits.count)))\(digits)"
        }

        /// Overwrites the file in place, so that the shorter list after a drop needs no free space.
        func write(families: [String]) {
            write(Self.header + families.map(Self.section).joined(), appends: false)
        }

        func append(family: String) { write(Self.section(family), appends: true) }

        private static func section(_ family: String) -> String { "[CFOptions \"\(family)\"]\n" }

        private func write(_ text: String, appends: Bool) {
            let descriptor = open(path, O_WRONLY | O_CLOEXEC | (appends ? O_APPEND : O_CREAT), 0o600)
            guard descriptor >= 0 else { return }
            defer { close(descriptor) }
            let count = text.utf8.count
            if Glibc.write(descriptor, text, count) == count, !appends { _ = ftruncate(descriptor, off_t(count)) }
        }
    }
#endif
