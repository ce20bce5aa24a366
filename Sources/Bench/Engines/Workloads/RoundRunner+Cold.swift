internal import Engines
internal import FlotillaSystem
internal import Glibc

extension RoundRunner {
    static let diskReadFigure: String = "read from disk"
    /// One get per ten pages of 4 KiB, so that few gets find a page that an earlier one has cached.
    private static let bytesPerColdGet: Int = 40 << 10
    private static let warmingNanosecondsMax: UInt64 = 5_000_000_000

    /// Measures gets as if the data were much larger than memory. Off the clock, it repeatedly reopens the engine
    /// to empty its caches, and evicts its files from the kernel's page cache.
    func readCold(_ data: Dataset, _ round: inout RoundResult, _ random: inout Randomness, _ seconds: Double) throws {
        let end = nanosecondsNow() + UInt64(seconds * 1e9)
        var key = Dataset.key(0)
        var readBytes: UInt64 = 0
        repeat {
            let view = try reopenCold(data).view()
            defer { view.close() }
            let before = diskReadBytesNow()
            let meter = Meter.start()
            for _ in 0...data.totalBytes / Self.bytesPerColdGet {
                let row = random.below(data.keys)
                data.setKey(&key, row: row)
                let found = try round.time(keys: 1) { try view.get(BenchFamily.data, key) }
                guard found == data.valueBytes(row: row) else { throw BenchError("a get returned a wrong result") }
                if Double(round.busyNanoseconds) > seconds * 1e9 { break }
            }
            meter.stop(&round)
            readBytes += max(before, diskReadBytesNow()) - before
        } while nanosecondsNow() < end
        let kibibytes = Double(readBytes) / 1024 / Double(round.keys)
        round.figures = [Figure(name: Self.diskReadFigure, value: kibibytes, unit: "KiB/get")]
    }

    /// Reads the engine's files back into the page cache, for the workloads that follow.
    func warmPageCache() {
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        forEachFile { while Glibc.read($0, &buffer, buffer.count) > 0 {} }
    }

    /// Reads about one row per KiB. A warm-up round alone is too short to fill a block cache.
    func warmEngineCaches(_ loaded: Loaded) throws {
        let (data, end) = (loaded.data, nanosecondsNow() + Self.warmingNanosecondsMax)
        let view = try loaded.subject.view()
        defer { view.close() }
        var key = Dataset.key(0)
        for row in stride(from: 0, to: data.keys, by: max(1, 1_024 * data.keys / data.totalBytes)) {
            if nanosecondsNow() > end { break }
            data.setKey(&key, row: row)
            _ = try view.get(BenchFamily.data, key)
        }
        isWarm = true
    }

    /// Closes the engine while `body` runs. Closing any descriptor of a file would drop the engine's locks on it.
    @discardableResult func reopen(_ data: Dataset, after body: () -> Void) throws -> any Subject {
        try loaded.take()?.subject.close()
        isWarm = false
        body()
        let subject = try open(engineDirectory)
        loaded = Loaded(data: data, subject: subject)
        return subject
    }

    private func reopenCold(_ data: Dataset) throws -> any Subject {
        try reopen(data) {
            forEachFile { file in
                // The kernel does not evict dirty pages.
                fdatasync(file)
                posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED)
            }
        }
    }

    private func forEachFile(in folder: String? = nil, _ body: (Int32) -> Void) {
        let folder = folder ?? engineDirectory
        for name in directoryEntries(folder) ?? [] {
            forEachFile(in: "\(folder)/\(name)", body)
            let file = Glibc.open("\(folder)/\(name)", O_RDONLY | O_CLOEXEC)
            guard file >= 0 else { continue }
            body(file)
            close(file)
        }
    }
}
