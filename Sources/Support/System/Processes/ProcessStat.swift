internal import FoundationEssentials

/// A process, as listed in /proc at one moment.
package struct ProcessStat: Sendable {
    package let id: Int32
    package let isZombie: Bool
    /// CPU time in clock ticks.
    package let ticks: Int
    /// The CPU time of the descendants that have exited.
    package let exitedTicks: Int
    package let parent: Int32
    package let residentPages: Int

    /// Returns `nil` if the process is gone.
    package init?(_ id: Int32) {
        // The fields after the name begin with the state and the parent.
        let fields = procText("/proc/\(id)/stat").utf8.split(separator: UInt8(ascii: ")")).last?
            .split(separator: UInt8(ascii: " ")).map { Substring($0) }
        guard let fields, fields.count > 21, let parent = Int32(fields[1]) else { return nil }
        let times = fields[11...14].map { Int($0) ?? 0 }
        (self.id, self.parent, isZombie) = (id, parent, fields[0] == "Z")
        (ticks, exitedTicks) = (times[0] + times[1], times[2] + times[3])
        residentPages = Int(fields[21]) ?? 0
    }

    /// The process, followed by its descendants.
    package static func tree(of root: Int32) -> [ProcessStat] {
        let all = (directoryEntries("/proc") ?? []).compactMap { Int32($0).flatMap(ProcessStat.init) }
        var children = Dictionary(grouping: all, by: \.parent)
        var (found, index) = (all.filter { $0.id == root }, 0)
        while index < found.count {
            found += children.removeValue(forKey: found[index].id) ?? []
            index += 1
        }
        return found
    }

    package static func ticks(ofTree root: Int32) -> Int { tree(of: root).reduce(0) { $0 + $1.ticks + $1.exitedTicks } }
}

/// Empty if the file cannot be read.
package func procText(_ path: String) -> String {
    String(decoding: FileManager.default.contents(atPath: path) ?? Data(), as: UTF8.self)
}
