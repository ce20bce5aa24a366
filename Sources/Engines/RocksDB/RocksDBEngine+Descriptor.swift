#if RocksDB
    internal import FlotillaCRocksDBExtensions

    extension RocksDBEngine {
        static var descriptor: EngineDescriptor {
            var descriptor = EngineDescriptor(
                name: .rocksdb, libraryVersion: String(cString: flotilla_rocksdb_version()),
                options: [
                    .backgroundJobs, .subcompactions, .openFiles, .walBytes, .level0Files, .levelBytes, .tableBytes,
                    .blockBytes, .compression,
                ],
                open: { (directory, readOnly, tuning) throws(EngineError) in
                    try RocksDBEngine(path: directory, readOnly: readOnly, verified: nil, tuning: tuning)
                }, detect: { fileExists("\($0)/CURRENT") })
            (descriptor.writeBufferBytesMax, descriptor.readOnlyNeedsSpace) = (256 << 20, false)
            descriptor.tuningSummary = { ["\($0.backgroundJobs) background jobs", "\($0.openFiles) open files"] }
            return descriptor
        }
    }

    extension EngineOption {
        static let subcompactions: EngineOption = EngineOption("max_subcompactions", 1...128)
        static let walBytes: EngineOption = EngineOption("max_total_wal_size", (1 << 20)...(1 << 36), unitBytes: 1)
        static let levelBytes: EngineOption = EngineOption(
            "max_bytes_for_level_base", (1 << 20)...(1 << 36), unitBytes: 1)
        static let tableBytes: EngineOption = EngineOption("target_file_size_base", (1 << 20)...(1 << 36), unitBytes: 1)
        package static let level0Files: EngineOption = EngineOption("level0_file_num_compaction_trigger", 1...16)
        package static let blockBytes: EngineOption = EngineOption("block_size", 1_024...(1 << 20), unitBytes: 1)
        static let compression: EngineOption = EngineOption(
            "compression", choices: RocksOptions.compressions.map(\.key))
    }
#endif
