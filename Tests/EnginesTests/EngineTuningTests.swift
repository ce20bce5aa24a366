import Engines
import FlotillaSystem
import Testing

@Suite struct EngineTuningTests {
    private func tuning(_ mebibytes: Int = 256, cores: Int = 2, _ options: String...) throws -> EngineTuning {
        try EngineTuning(.rocksdb, cacheBytes: mebibytes << 20, cores: cores, openFiles: 512, options: options)
    }

    @Test(arguments: [32, 100, 4_096, 1 << 24]) func partsStayWithinTheTotal(mebibytes: Int) throws {
        let tuning = try tuning(mebibytes)
        #expect(tuning.blockCacheBytes + tuning.writeBufferBytes + tuning.rowCacheBytes <= mebibytes << 20)
        #expect(tuning.blockCacheBytes >= (mebibytes << 20) / 5)
    }

    @Test func followsTheMachineUnlessOverridden() throws {
        #expect(try tuning(cores: 16).backgroundJobs == 8)
        #expect(try tuning(cores: 16, "Max-Background-Jobs = 3").backgroundJobs == 3)
        var large = try tuning(8_192)
        #expect(large.writeBufferBytes == 256 << 20)
        large.limitWriteBuffers(freeDiskBytes: 200 << 20)
        #expect(large.writeBufferBytes == 40 << 20)
    }

    @Test func sizesHaveUnits() throws {
        #expect(try tuning(256, "block_size=16KiB").overrides == tuning(256, "block_size=16384").overrides)
        #expect(try tuning(4_096, "row_cache_mb=0.5GiB").rowCacheBytes == 512 << 20)
    }

    @Test func compressionChangesTheFilesButNotWhoReadsThem() throws {
        let value = (0..<4_000).map { (number: Int) -> UInt8 in UInt8(number * number % 1_009 % 13) }
        let sizes = try ["none", "lz4", "zstd"].map { name in
            try withTemporaryDirectory { directory in
                let engine = try EngineName.rocksdb.open(directory, tuning: tuning(256, "compression=\(name)"))
                try engine.createFamily(FamilyID(2))
                var batch = WriteBatch()
                for key in UInt8(0)..<200 { batch.put(FamilyID(2), key: [key], value: value) }
                try engine.write(batch, durability: .synced)
                try (engine as? RocksDBEngine)?.compact()
                try engine.close()
                let reopened = try RocksDBEngine(path: directory)
                #expect(try reopened.snapshot().get(FamilyID(2), key: [7]) == value)
                try reopened.close()
                let tables = (directoryEntries(directory) ?? []).filter { $0.hasSuffix(".sst") }
                return try tables.reduce(0) { $0 + (try readFile("\(directory)/\($1)", limit: 1 << 24).count) }
            }
        }
        #expect(sizes[0] > sizes[1] && sizes[1] > sizes[2], "\(sizes)")
    }

    @Test(arguments: [
        ("block_size=16KB", "KiB, MiB or GiB"), ("block_size=2MiB", "takes 1024"), ("row_cache_mb=100KiB", "takes 0"),
        ("read_threads=1KiB", "1 to 128"), ("compression=snappy", "none, lz4, zstd"), ("compression=1", "none, lz4"),
        ("disableWAL=1", "durability"), ("synchronous=OFF", "durability"), ("MDB_NOSYNC=1", "durability"),
        ("readahead=1", "not supported"), ("read_threads", "NAME=VALUE"), ("read_threads=0", "1 to 128"),
        ("block_size=4096;use_fsync=0", "takes 1024"), ("write_buffer_mb=200", "--cache-size"),
    ])
    func refuses(option: String, reason: String) {
        let error = #expect(throws: EngineOption.Invalid.self) { try tuning(256, option) }
        #expect(error?.description.contains(reason) == true)
    }
}
