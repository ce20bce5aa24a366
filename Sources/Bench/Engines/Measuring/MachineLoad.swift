internal import FlotillaSystem
internal import Glibc

/// The CPU time of the cores that this process may use, and the benchmark's part of it, in clock ticks.
package struct MachineLoad {
    /// The kernel's own work for the engines stays below this share.
    package static let busyShare: Double = 0.25
    private static let ticksMin: Int = 40

    private var total: Int = 0
    private var foreign: Int

    static var now: MachineLoad {
        MachineLoad(
            stat: procText("/proc/stat"), status: procText("/proc/self/status"),
            own: ProcessStat.ticks(ofTree: getpid()))
    }

    package init(stat: String, status: String, own: Int) {
        let list = status.split(separator: "\n").first { $0.hasPrefix("Cpus_allowed_list:") } ?? ""
        let allowed = list.split(separator: ",").map { $0.split { !$0.isNumber }.compactMap { Int($0) } }
        foreign = -own
        for line in stat.split(separator: "\n") where line.hasPrefix("cpu") && !line.hasPrefix("cpu ") {
            // The core, then user, nice, system, idle, iowait, irq, softirq and steal.
            let fields = line.dropFirst(3).split(separator: " ").compactMap { Int($0) }
            guard fields.count > 8, allowed.contains(where: { $0.first ?? 0 <= fields[0] && fields[0] <= $0.last ?? 0 })
            else { continue }
            total += fields[1...8].reduce(0, +)
            foreign += fields[1] + fields[2] + fields[3] + fields[8]
        }
    }

    /// The share of the cores that other programs or the hypervisor took. `nil` if the interval is too short to tell.
    package func foreignShare(since start: MachineLoad) -> Double? {
        guard total - start.total >= Self.ticksMin else { return nil }
        return min(1, max(0, Double(foreign - start.foreign) / Double(total - start.total)))
    }
}
