internal import Engines
internal import FoundationEssentials

/// A process and its descendants, as listed in /proc at one moment.
struct ProcessFamily {
    private(set) var ids: [Int] = []
    /// CPU time in clock ticks, including that of descendants that have exited.
    private(set) var ticks: Int = 0

    init(_ root: Int32) {
        var (children, times) = ([Int: [Int]](), [Int: Int]())
        for id in (directoryEntries("/proc") ?? []).compactMap({ Int($0) }) {
            // The fields after the name begin with the state and the parent.
            let fields = procText("/proc/\(id)/stat").split(separator: ")").last?.split(separator: " ") ?? []
            guard fields.count > 14, let parent = Int(fields[1]) else { continue }
            children[parent, default: []].append(id)
            times[id] = fields[11...14].reduce(0) { $0 + (Int($1) ?? 0) }
        }
        var pending = [Int(root)]
        while let id = pending.popLast() {
            ids.append(id)
            ticks += times[id] ?? 0
            pending += children.removeValue(forKey: id) ?? []
        }
    }

    var anonymousBytes: UInt64 {
        ids.reduce(0) { $0 + (procNumber(in: procText("/proc/\($1)/status"), "RssAnon:") ?? 0) * 1_024 }
    }
}

/// Empty if the file cannot be read.
func procText(_ path: String) -> String { (try? String(contentsOfFile: path, encoding: .utf8)) ?? "" }
