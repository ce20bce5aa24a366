internal import FoundationEssentials

/// The limits that a container runtime or systemd has set for this process, under cgroup v1 or v2.
///
/// Each is the lowest of the process's cgroup and its ancestors. A container may see its own cgroup mounted as the
/// root, so directories that do not exist are skipped.
package struct CgroupLimits {
    private let read: (_ path: String) -> String?

    package init() { self.init { try? String(contentsOfFile: $0, encoding: .utf8) } }
    package init(read: @escaping (_ path: String) -> String?) { self.read = read }

    package var memoryBytes: Int? {
        let files = ["memory.max", "memory.high", "memory.limit_in_bytes"]
        return directories(of: "memory").flatMap { numbers(in: files, $0) }.min()
    }

    /// The CPU quota, rounded up.
    package var cores: Int? {
        directories(of: "cpu").compactMap { directory in
            let values = numbers(in: ["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"], directory)
            return values.count == 2 ? (values[0] - 1) / values[1] + 1 : nil
        }.min()
    }

    /// Leaves out "max" and -1, which mean no limit.
    private func numbers(in files: [String], _ directory: String) -> [Int] {
        files.flatMap { read("\(directory)/\($0)")?.split(whereSeparator: \.isWhitespace) ?? [] }
            .compactMap { Int($0) }.filter { $0 > 0 }
    }

    private func directories(of controller: Substring) -> [String] {
        (read("/proc/self/cgroup") ?? "0::/").split(separator: "\n").flatMap { line -> [String] in
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, fields[1].isEmpty || fields[1].split(separator: ",").contains(controller) else {
                return []
            }
            let root = fields[1].isEmpty ? "/sys/fs/cgroup" : "/sys/fs/cgroup/\(fields[1])"
            let components = fields[2].split(separator: "/")
            return (0...components.count).map { root + components.prefix($0).map { "/\($0)" }.joined() }
        }
    }
}
