internal import Engines
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import RaftHost
internal import Synchronization

/// A node runs one compaction at a time. It continues if the client that started it disconnects.
final class CompactionJob: Sendable {
    fileprivate let state: Mutex<(status: CompactionStatus, progress: CompactionProgress?)> = Mutex(
        (CompactionStatus(), nil))

    var isRunning: Bool { state.withLock { $0.status.isRunning } }

    func cancel() { state.withLock { $0.progress }?.cancel() }

    /// Returns `nil` if one is running.
    fileprivate func begin() -> CompactionProgress? {
        state.withLock { state in
            guard !state.status.isRunning else { return nil }
            state = (CompactionStatus(), CompactionProgress())
            (state.status.id, state.status.isRunning) = (.random(in: 1 ... .max), true)
            return state.progress
        }
    }
}

extension Node {
    var compactionStatus: CompactionStatus {
        var (status, progress): (CompactionStatus, CompactionProgress?) = compaction.state.withLock { $0 }
        status.percent = max(status.percent, UInt32(progress?.percent ?? 0))
        status.blocksWrites = (engine as? any CompactableEngine)?.rewriteBlocksWrites ?? false
        return status
    }

    func startCompaction() {
        guard let progress = compaction.begin() else { return }
        Task {
            // Catching up from a snapshot would store all data twice and undo the compaction.
            let holding: Task<Void, any Error> = Task {
                while compactionStatus.blocksWrites {
                    await holdLogs()
                    try await Task.sleep(for: .seconds(1))
                }
            }
            do { try await offloadLong { try self.compact(progress) } } catch {
                log.error("compaction failed: \(error)")
                if case EngineError.corruption = error { integrity.suspect() }
                compaction.state.withLock { $0.status.error = "\(error)" }
            }
            holding.cancel()
            compaction.state.withLock { $0.status.isRunning = false }
        }
    }

    private func compact(_ progress: CompactionProgress) throws(EngineError) {
        let before: UInt64 = try engine.statistics().storageBytes
        compaction.state.withLock { $0.status.bytesBefore = before }
        log.info("compacting \(before >> 20) MiB")
        try engine.compactFiles(progress)
        let after: UInt64 = try engine.statistics().storageBytes
        compaction.state.withLock { ($0.status.bytesAfter, $0.status.percent) = (after, 100) }
        log.info("compacted \(before >> 20) MiB to \(after >> 20) MiB")
    }
}
