/// The memory limit that a container runtime or systemd has set for this process.
package enum CgroupMemory {
    /// The lowest limit of the process's cgroup and its ancestors in bytes, under cgroup v1 or v2.
    ///
    /// A container may see its own cgroup mounted as the root, so directories that do not exist are skipped.
    package static func limit(read: (_ path: String) -> String?) -> Int? {
        var files: [String] = []
        for line in (read("/proc/self/cgroup") ?? "0::/").split(separator: "\n") {
            let fields: [Substring] = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let components: [Substring] = fields[2].split(separator: "/")
            for depth in 0...components.count {
                let group: String = components.prefix(depth).map { "/\($0)" }.joined()
                if fields[1].isEmpty {
                    files += ["/sys/fs/cgroup\(group)/memory.max", "/sys/fs/cgroup\(group)/memory.high"]
                } else if fields[1].split(separator: ",").contains("memory") {
                    files.append("/sys/fs/cgroup/\(fields[1])\(group)/memory.limit_in_bytes")
                }
            }
        }
        // "max" means no limit.
        return files.compactMap { read($0).flatMap { Int($0.prefix(while: \.isNumber)) } }.min()
    }
}
