internal import Bytes
internal import Engines
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc

/// Where and how a run was made, for whoever compares it with another.
enum RunEnvironment {
    private static let syncProbes: Int = 21

    static func describe(_ plan: BenchPlan, directory: String) throws -> [String: String] {
        var facts = [
            "command": (["flotilla bench engines"] + CommandLine.arguments.drop { $0 != "engines" }.dropFirst())
                .joined(separator: " "),
            "cores": "\(ProcessInfo.processInfo.activeProcessorCount)",
            "date": Date().formatted(.iso8601),
            "keys": plan.valueSizes.map { "\(plan.loadedKeys($0)) × \($0) B" }.joined(separator: ", "),
            "rounds": "\(plan.rounds) of \(plan.seconds) s",
            "cache": "\(plan.cacheMebibytes) MiB", "threads": "\(plan.threads)", "zipf": plain(plan.skew),
            "memory": humanBytes(ProcessInfo.processInfo.physicalMemory),
            "fsync": try syncTime(in: directory),
        ]
        if let processor = firstValue("/proc/cpuinfo", "model name") { facts["processor"] = processor }
        if let kernel = try? String(contentsOfFile: "/proc/sys/kernel/osrelease", encoding: .utf8) {
            facts["kernel"] = kernel.trimmed
        }
        for engine in EngineName.durable { facts[engine.rawValue] = engine.descriptor?.libraryVersion }
        facts["file system"] = fileSystem(of: directory)
        if plan.keyBytes != Dataset.keyBytes { facts["key size"] = "\(plan.keyBytes) B" }
        if plan.usesHosts { facts["through"] = "one managed host per engine, over gRPC" }
        if !plan.engineOptions.isEmpty { facts["engine options"] = plan.engineOptions.sorted().joined(separator: ", ") }
        if let source = plan.source {
            facts["source"] =
                "\(source.kind), \(source.rows) of \(source.availableRows) rows, \(humanBytes(UInt64(source.bytes)))"
        }
        return facts
    }

    static func caveats(_ plan: BenchPlan, _ results: [CellResult]) -> [String] {
        var notes = [
            plan.rounds > 1
                ? "Parentheses show the range of the rounds, and ± half of it. Engines tie if their ranges overlap or "
                    + "their values are within 2 %."
                : "One round shows no spread, so a difference may be noise. Raise --rounds."
        ]
        if plan.usesHosts {
            return notes + [
                "Every write is synced, and values do not compress. The clients share the cores with the host. CPU time "
                    + "is the replica's; memory and disk space are the whole host's, with its Raft logs and reserves.",
                "The row cache serves repeated reads without the engine. Raise --keys to exceed it.",
            ]
        }
        if plan.workloads.contains(where: { $0.dataCopies > 0 }),
            let bytes = plan.valueSizes.map(plan.loadedBytes).max()
        {
            notes.append(
                "Each engine holds \(humanBytes(UInt64(bytes))) of data. Except in get-cold, the kernel's page cache "
                    + "also serves reads, whatever --cache-size is.")
        }
        if plan.raw {
            notes.append(
                "OF RAW is the median of the rounds' ratios. It is missing where the library has no such workload.")
        }
        if plan.source == nil {
            notes.append("Generated values compress by half. Use --from to measure your own data.")
        }
        let cached = results.filter { $0.figures.contains { $0.name == RoundRunner.diskReadFigure && $0.value < 1 } }
        if !cached.isEmpty {
            notes.append(
                "get-cold was mostly served from memory on \(cached.map(\.engine).distinct.joined(separator: ", ")). "
                    + "Use more --keys, and a --directory on a disk.")
        }
        if results.contains(where: { $0.durability != nil }) {
            notes.append("Bytes written counts write system calls. WRITTEN/BYTE counts dirtied page-cache memory.")
        }
        if plan.seconds < 1, results.contains(where: { $0.durability != nil }) {
            notes.append(
                "Short rounds can miss compactions and checkpoints. Raise --seconds to measure sustained writes.")
        }
        return notes
    }

    /// The type of the mount that holds a directory, such as ext4.
    private static func fileSystem(of directory: String) -> String {
        let file = open(directory, O_RDONLY | O_CLOEXEC)
        defer { close(file) }
        guard let id = procNumber(in: procText("/proc/self/fdinfo/\(file)"), "mnt_id:"),
            let mount = procText("/proc/self/mountinfo").split(separator: "\n").first(where: { $0.hasPrefix("\(id) ") }
            ),
            let type = mount.split(separator: " ").drop(while: { $0 != "-" }).dropFirst().first
        else { return "unknown" }
        return String(type)
    }

    private static func syncTime(in directory: String) throws -> String {
        let path = "\(directory)/fsync"
        let file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw BenchError.system("creating \(path)") }
        defer { close(file) }
        let page = [UInt8](repeating: 1, count: 4_096)
        var probe = RoundResult()
        for _ in 0..<syncProbes {
            guard probe.time(keys: 1, { write(file, page, page.count) == page.count && fdatasync(file) == 0 }) else {
                throw BenchError.system("writing \(path)")
            }
        }
        let times = [50, 100].map { Numbers.microseconds(probe.latencies.microseconds(percentile: $0)) }
        return "median \(times[0]) µs, maximum \(times[1]) µs for a 4 KiB append"
    }

    private static func firstValue(_ path: String, _ label: String) -> String? {
        guard let text = try? String(contentsOfFile: path, encoding: .utf8) else { return nil }
        let line = text.split(separator: "\n").first { $0.hasPrefix(label) }
        return line?.split(separator: ":", maxSplits: 1).last.map { $0.trimmed }
    }
}
