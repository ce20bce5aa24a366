internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaSystem

/// Estimates the disk space of a run, so that it can be refused before it loads anything.
enum DiskSpace {
    private static let rowOverheadBytes: Int = 16
    private static let journalBytes: Int = 16 << 20
    /// The Raft logs and reserves of a host.
    private static let hostBytes: Int = 512 << 20
    static let checkIntervalBytes: Int = 4 << 20

    /// Allows twice the data per copy, for half-empty pages and compaction.
    static func needed(_ plan: BenchPlan, rows: Int, bytes: Int) -> Int {
        let copies = plan.workloads.map(\.dataCopies).max() ?? 0
        let engines = plan.subjects.count { $0.engine != .memory }
        let filled = plan.workloads.contains(.memory) ? 2 * plan.fillBytes : 0
        let copy = 2 * (bytes + rows * rowOverheadBytes)
        if plan.usesHosts { return engines * (2 * copy + hostBytes) }
        // One engine at a time compacts a copy after loading.
        return engines * (copies * copy + journalBytes) + (copies > 0 ? max(0, 2 - engines * (copies - 1)) * copy : 0)
            + filled
    }

    /// The log of `log-apply` grows with the engine's speed, so `needed` cannot include it.
    static func requireSpaceForLog(in directory: String) throws(BenchError) {
        guard let free = diskFreeBytes(directory), free < 4 * journalBytes else { return }
        throw BenchError(
            "log-apply stopped with \(humanBytes(free)) free in \(directory); use fewer --seconds or a larger disk")
    }

    static func require(_ bytes: Int, in directory: String) throws(BenchError) {
        guard let free = diskFreeBytes(directory), free < bytes else { return }
        throw BenchError(
            "the run needs about \(humanBytes(UInt64(bytes))) of disk space, but \(directory) has "
                + "\(humanBytes(free)) free; use --directory on a larger disk, fewer --keys or fewer --engines")
    }
}
