package import Engines
internal import FlotillaListeners
internal import FoundationEssentials

extension ServeOptions {
    private static let controllerCacheBytesMax: Int = 160 << 20

    /// A node's share of the memory of the machine or container.
    package static func memoryBytes(nodesPerHost: Int) -> Int { MemoryBudget.machineBytes / nodesPerHost }

    /// The defaults of a node that has the machine or container to itself, in MiB.
    package static var defaultMemory: (cache: Int, budget: Int) {
        let bytes = MemoryBudget.machineBytes
        return (
            EngineTuning.defaultCacheBytes(memoryBytes: bytes) >> 20, MemoryBudget.defaultBytes(ofMachine: bytes) >> 20
        )
    }

    /// A node's share of the cores of the machine or container.
    package static func cores(nodesPerHost: Int) -> Int {
        max(1, min(ProcessInfo.processInfo.activeProcessorCount, CgroupLimits().cores ?? .max) / nodesPerHost)
    }

    /// The other cores are for the writer, the readers and compaction.
    package static func defaultEventLoops(cores: Int) -> Int { min(max(1, cores / 2), 8) }

    /// Call it once the number of event loops is set, before the first listener starts.
    package static func fillEventLoops(connectionsPerLoop: Int?) {
        LoopPlacement.install(connectionsPerLoop: connectionsPerLoop)
    }

    /// Sizes the node for an equal share of the machine or container. A controller stores little and takes less.
    package mutating func size(nodesPerHost: Int, cacheMebibytes: Int?, engineOptions: [String]) throws(EngineOption
        .Invalid)
    {
        let memory = Self.memoryBytes(nodesPerHost: nodesPerHost)
        cores = Self.cores(nodesPerHost: nodesPerHost)
        memoryBudgetMebibytes = memoryBudgetMebibytes ?? MemoryBudget.defaultBytes(ofMachine: memory) >> 20
        let share: Int = min(
            EngineTuning.defaultCacheBytes(memoryBytes: memory), isController ? Self.controllerCacheBytesMax : .max)
        let fileLimit: Int = OpenFiles.raise()
        tuning = try EngineTuning(
            engine, cacheBytes: cacheMebibytes.map { $0 << 20 } ?? share, cores: cores,
            openFiles: DescriptorBudget.engineShare(limit: fileLimit), options: engineOptions)
        if let files = tuning.overrides[.openFiles], files > fileLimit / 2 {
            throw EngineOption.Invalid(
                "max_open_files may be at most half of the limit of \(fileLimit) open files (ulimit -Hn)")
        }
    }
}
