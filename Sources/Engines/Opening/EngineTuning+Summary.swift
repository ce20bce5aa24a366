extension EngineTuning {
    /// For the startup log.
    package func summary(for kind: EngineKind) -> String {
        var parts: [String] = ["row cache \(rowCacheBytes >> 20) MiB", "write buffers \(writeBufferBytes >> 20) MiB"]
        if kind != .lmdb { parts.append("engine cache \(blockCacheBytes >> 20) MiB") }
        parts.append("\(readThreads) read threads")
        #if RocksDB
            if kind == .rocksdb {
                parts += [
                    "\(backgroundJobs) background jobs", "\(openFiles) open files; \(RocksOptions.optimizations)",
                ]
            }
        #endif
        return "\(kind): " + parts.joined(separator: ", ")
    }
}
