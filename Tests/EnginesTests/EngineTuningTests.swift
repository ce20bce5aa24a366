import Engines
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

    @Test(arguments: [
        ("disableWAL=1", "durability"), ("synchronous=OFF", "durability"), ("MDB_NOSYNC=1", "durability"),
        ("readahead=1", "not supported"), ("read_threads", "NAME=VALUE"), ("read_threads=0", "1 to 128"),
        ("block_size=4096;use_fsync=0", "takes 1024"), ("write_buffer_mb=200", "--cache-size"),
    ])
    func refuses(option: String, reason: String) {
        let error = #expect(throws: EngineOption.Invalid.self) { try tuning(256, option) }
        #expect(error?.description.contains(reason) == true)
    }
}
