/// The memory, threads and files that an engine and its readers may use. The defaults suit tools and embedded use.
public struct EngineTuning: Sendable, Equatable {
    package static let cacheMebibytesRange: ClosedRange<Int> = 32...(1 << 24)

    /// The engine's share of `--cache-size` for cached blocks or pages.
    public var blockCacheBytes: Int = 64 << 20
    /// Its share for writes in memory. Buffers that are being flushed may take half as much again.
    public var writeBufferBytes: Int = 40 << 20
    package var rowCacheBytes: Int = 40 << 20
    package var readThreads: Int = 4
    package var backgroundJobs: Int = 2
    /// The files that it may keep open.
    public var openFiles: Int = 512
    /// How long one RocksDB write waits for flushes while the memtables exceed `memtableBytesMax`.
    /// A longer wait would look like a stalled disk and transfer leadership.
    package var flushTimeout: Duration = .milliseconds(100)
    /// Lets the kernel read around LMDB's page faults, which helps only if most of the file will be read.
    package var readsAhead: Bool = false
    /// The values of `--engine-option`.
    public var overrides: [EngineOption: Int] = [:]

    public init() {}

    /// Divides `cacheBytes` among the caches and write buffers, and applies `NAME=VALUE` options.
    package init(_ engine: EngineName, cacheBytes: Int, cores: Int, openFiles: Int, options: [String])
        throws(EngineOption.Invalid)
    {
        overrides = try EngineOption.parse(options, for: engine)
        let writeBufferMax = engine.descriptor?.writeBufferBytesMax ?? writeBufferBytes
        writeBufferBytes = overrides[.writeBuffer].map { $0 << 20 } ?? min(cacheBytes / 4, writeBufferMax)
        rowCacheBytes = overrides[.rowCache].map { $0 << 20 } ?? cacheBytes / 4
        // Buffers that are being flushed and the row cache's hash table count too. An eighth is left for table readers,
        // compaction buffers, connections and the allocator's fragmentation.
        let reserved: Int = memtableBytesMax + rowCacheBytes * 9 / 8
        blockCacheBytes = cacheBytes - cacheBytes / 8 - reserved
        guard blockCacheBytes >= 4 << 20 else {
            throw EngineOption.Invalid(
                """
                write_buffer_mb and row_cache_mb need \(reserved >> 20) MiB with their overhead, which leaves less than \
                an eighth plus 4 of \(cacheBytes >> 20) MiB for the engine; lower them or raise --cache-size
                """)
        }
        readThreads = overrides[.readThreads] ?? min(max(8 * cores, 32), 128)
        backgroundJobs = overrides[.backgroundJobs] ?? min(max(cores / 2, 2), 16)
        self.openFiles = overrides[.openFiles] ?? openFiles
        readsAhead = overrides[.readahead] == 1
    }

    /// For the startup log.
    package func summary(for engine: EngineName) -> String {
        var parts = ["row cache \(rowCacheBytes >> 20) MiB", "write buffers \(writeBufferBytes >> 20) MiB"]
        if engine.descriptor?.hasBlockCache == true { parts.append("engine cache \(blockCacheBytes >> 20) MiB") }
        parts += ["\(readThreads) read threads"] + (engine.descriptor?.tuningSummary(self) ?? [])
        return "\(engine): " + parts.joined(separator: ", ")
    }

    /// A quarter of the memory. Requests take an eighth, and the kernel's page cache the rest.
    package static func defaultCacheBytes(memoryBytes: Int) -> Int { max(memoryBytes / 4, 64 << 20) }

    /// RocksDB refuses writes unless its buffers fit on the disk, so a small disk gets small buffers.
    package mutating func limitWriteBuffers(freeDiskBytes: UInt64) {
        guard overrides[.writeBuffer] == nil else { return }
        writeBufferBytes = min(writeBufferBytes, max(EngineTuning().writeBufferBytes, Int(freeDiskBytes / 64)))
    }

    /// Includes the write buffers that are being flushed.
    package var memtableBytesMax: Int { writeBufferBytes * 3 / 2 }

    /// The read connections that SQLite keeps open. They share half of the block cache.
    var idleReadersMax: Int { readThreads + 4 }
    package var readerCacheKibibytes: Int { (blockCacheBytes / 2 / idleReadersMax) >> 10 }
    package var writerCacheKibibytes: Int { min(blockCacheBytes / 2, 256 << 20) >> 10 }

    /// The rest of the write buffers is for rows that are not yet durable, and for copies held by snapshots.
    var journalBytes: Int { writeBufferBytes * 2 / 5 }
}
