internal import Engines
internal import FlotillaPlacement
internal import FlotillaServer
internal import FlotillaSystem
internal import Glibc

/// Measures the disk, CPU time and memory of a host and its replicas.
struct UsageMeter {
    /// CPU time is counted in ticks of 10 ms, so a shorter interval would be too coarse.
    private static let intervalMillisecondsMin: UInt64 = 2_000

    private var previous: (ticks: Int, time: UInt64)?
    private var usage: HostReport.Usage = HostReport.Usage(version: ServerVersion.current)

    mutating func measure(directory: String, children: [Int32], now: UInt64) -> HostReport.Usage {
        if let previous, now < previous.time + Self.intervalMillisecondsMin { return usage }
        let processes = ([getpid()] + children).compactMap(ProcessStat.init)
        let ticks = processes.reduce(0) { $0 + $1.ticks + $1.exitedTicks }
        usage.cpuPercent = exchange(&previous, with: (ticks, now)).map {
            max(0, ticks - $0.ticks) * 100_000 / sysconf(Int32(_SC_CLK_TCK)) / Int(now - $0.time)
        }
        usage.memoryBytes = UInt64(clamping: processes.reduce(0) { $0 + $1.residentPages } * Int(getpagesize()))
        let space = fileSystemSpace(directory)
        (usage.diskBytes, usage.diskFreeBytes) = (space?.capacityBytes, space?.freeBytes)
        return usage
    }
}
