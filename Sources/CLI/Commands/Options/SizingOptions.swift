import ArgumentParser
import Engines
import FlotillaCommandSupport
import FlotillaServer
import Logging

struct SizingOptions: ParsableArguments {
    @Option(
        help: "Total size of a node's caches and write buffers, at least 32MiB (default: a quarter of its memory).",
        transform: Units.mebibytes)
    var cacheSize: Int?
    @Option(
        help: ArgumentHelp(
            "Override an engine setting; repeatable. See docs/operations/engines.md.", valueName: "name=value"))
    var engineOption: [String] = []
    @OptionGroup var loops: EventLoopOptions

    var arguments: [String] {
        (cacheSize.map { ["--cache-size=\($0)"] } ?? []) + engineOption.map { "--engine-option=\($0)" }
            + loops.arguments
    }

    func validate() throws {
        if let cacheSize { try require("--cache-size", cacheSize, in: EngineTuning.cacheMebibytesRange, "MiB") }
    }

    /// Checks the options for a group node.
    func check(for engine: EngineName, nodesPerHost: Int) throws {
        var options: ServeOptions = ServeOptions(
            id: 0, gid: GroupID(1), cluster: [], controllers: [], directory: "", engine: engine)
        try apply(to: &options, nodesPerHost: nodesPerHost)
    }

    func warnIfCacheExceedsMemory(nodesPerHost: Int) {
        let limit = ServeOptions.memoryBytes(nodesPerHost: nodesPerHost) >> 20
        guard let cacheSize, cacheSize > limit else { return }
        ServerLog.report(
            "--cache-size \(cacheSize) exceeds the node's \(limit) MiB of memory; lower it, or the node may be killed",
            level: .warning)
    }

    func apply(to options: inout ServeOptions, nodesPerHost: Int) throws {
        do throws(EngineOption.Invalid) {
            try options.size(nodesPerHost: nodesPerHost, cacheMebibytes: cacheSize, engineOptions: engineOption)
        } catch {
            throw ValidationError("--engine-option: \(error).")
        }
    }
}
