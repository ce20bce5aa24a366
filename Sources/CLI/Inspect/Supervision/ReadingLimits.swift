internal import ArgumentParser
internal import FlotillaCommandSupport

/// What a child that reads may take.
struct ReadingLimits: ParsableArguments {
    @Option(
        help: "Fail after this time without progress, 0.1 to 86400 seconds (default: 1m).", transform: Units.seconds)
    var timeout: Double = 60.0
    // RocksDB takes what its write-ahead log holds into memory, 128 MiB as a node writes it, and has 64 MiB of cache.
    // Room for several times that: a limit that whole data meets would call it damaged.
    @Option(help: "Memory limit of the reader process, at least 128MiB (default: 1GiB).", transform: Units.mebibytes)
    var memory: Int = 1024

    func validate() throws {
        try require("--memory", memory, in: 128...1_048_576, "MiB")
        try require("--timeout", timeout, in: ArgumentLimits.seconds, "seconds")
    }
}
