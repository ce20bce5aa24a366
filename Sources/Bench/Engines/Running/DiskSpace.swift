internal import Engines
internal import FlotillaCommandSupport

/// Estimates the disk space of a run, so that it can be refused before it loads anything.
enum DiskSpace {
    private static let rowOverheadBytes: Int = 16
    private static let journalBytes: Int = 16 << 20

    /// Allows twice the data per copy, for half-empty pages and compaction.
    static func needed(_ plan: BenchPlan, rows: Int, bytes: Int) -> Int {
        let copies = plan.workloads.map(\.dataCopies).max() ?? 0
        let engines = plan.subjects.count { $0.engine != .memory }
        let filled = plan.workloads.contains(.memory) ? 2 * plan.fillBytes : 0
        return engines * (copies * 2 * (bytes + rows * rowOverheadBytes) + journalBytes) + filled
    }

    static func require(_ bytes: Int, in directory: String) throws(BenchError) {
        guard let free = diskFreeBytes(directory), free < bytes else { return }
        throw BenchError(
            "the run needs about \(humanBytes(UInt64(bytes))) of disk space, but \(directory) has "
                + "\(humanBytes(free)) free; use --directory on a larger disk, fewer --keys or fewer --engines")
    }
}
