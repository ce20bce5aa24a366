#if SQLite
    internal import FlotillaCSQLite
    internal import Glibc

    /// Runs `VACUUM` with progress and cancellation.
    final class SQLiteVacuum {
        private static let instructionsPerCall: Int32 = 256
        /// About what SQLite's virtual machine executes to copy a row and its index entry.
        fileprivate static let instructionsPerRow: UInt64 = 8

        private let progress: CompactionProgress
        private let steps: SQLiteSteps

        init(_ progress: CompactionProgress, _ steps: SQLiteSteps) { (self.progress, self.steps) = (progress, steps) }

        func run(on writer: SQLiteConnection, in directory: String) throws(EngineError) {
            // The rows go to a temporary file, and from there to the WAL.
            try requireCompactionSpace(2 * writer.usedBytes() + NodeDirectory.reserveBytes, in: directory)
            // The system's temporary directory may be small or read-only.
            let temporary = SQLiteTemporaryFile(in: directory)
            let handler: @convention(c) (UnsafeMutableRawPointer?) -> Int32 = { context in
                context.map { Unmanaged<SQLiteVacuum>.fromOpaque($0).takeUnretainedValue().step() } == false ? 1 : 0
            }
            sqlite3_progress_handler(
                writer.raw, Self.instructionsPerCall, handler, Unmanaged.passUnretained(self).toOpaque())
            defer { writer.watchSteps(steps) }
            let code = SQLiteTemporaryFile.$current.withValue(temporary) {
                sqlite3_exec(writer.raw, "VACUUM", nil, nil, nil)
            }
            if code == SQLITE_INTERRUPT { throw .closed }
            try writer.check(code, "VACUUM")
        }

        private func step() -> Bool {
            steps.add()
            return (try? progress.advance(by: UInt64(Self.instructionsPerCall))) != nil
        }
    }

    extension SQLiteEngine: CompactableEngine {
        private static let checkpointAttempts: Int = 100

        public var rewriteBlocksWrites: Bool { true }
        public var skippedTombstones: Int { compactor.skipped }

        public func rewrite(_ progress: CompactionProgress) throws(EngineError) {
            while try reclaim() { try progress.advance(by: 0) }
            try applyOverlay()
            var rows: UInt64 = 0
            for family in try families() { rows += (try? statistics(of: family).keys) ?? 0 }
            progress.expect(rows * SQLiteVacuum.instructionsPerRow)
            try vacuum(progress)
            // The files shrink at a checkpoint that no snapshot holds back. If there is none now, a later one does it.
            for _ in 0..<Self.checkpointAttempts {
                if try truncateWAL() { return }
                try progress.advance(by: 0)
                usleep(50_000)
            }
        }
    }
#endif
