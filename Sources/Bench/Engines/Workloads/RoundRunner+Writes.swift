extension RoundRunner {
    private static let appliedIndexBytes = 16

    func write(
        _ cell: Cell, _ loaded: Loaded, _ round: inout RoundResult, _ random: inout Randomness, _ seconds: Double
    ) throws {
        let meter = Meter.start()
        try writeBatches(cell, loaded, &round, &random, seconds)
        try endWrites(loaded.subject, synced: cell.isSynced ?? true, &round)
        meter.stop(&round)
    }

    func writeBatches(
        _ cell: Cell, _ loaded: Loaded, _ round: inout RoundResult, _ random: inout Randomness, _ seconds: Double
    ) throws {
        let count = cell.batch ?? 1
        let writer = loaded.subject.writer()
        var batch = PutBatch(count: count, family: BenchFamily.data, loaded.data)
        var written = 0
        try round.repeatCalls(
            seconds: seconds, perDraw: 1, keysPerCall: count,
            draw: { written += batch.draw(&random, of: loaded.data.keys) },
            { _ in try writer.write(batch, synced: cell.isSynced ?? true) })
        round.userBytes = written
    }

    /// What a replica does with `count` entries: the log grows, the rows change, the applied index moves on.
    func applyLog(
        _ cell: Cell, _ loaded: Loaded, _ round: inout RoundResult, _ random: inout Randomness, _ seconds: Double
    ) throws {
        let data = loaded.data
        let count = cell.batch ?? 1
        let writer = loaded.subject.writer()
        var batch = PutBatch(log: count, applied: [UInt8](repeating: 1, count: Self.appliedIndexBytes), data)
        var (written, checked) = (0, -DiskSpace.checkIntervalBytes)
        let meter = Meter.start()
        try round.repeatCalls(
            seconds: seconds, perDraw: 1, keysPerCall: count,
            draw: { written += batch.drawEntries(count, from: &logIndex, &random, of: data.keys) },
            { _ in
                if written - checked >= DiskSpace.checkIntervalBytes {
                    checked = written
                    try DiskSpace.requireSpaceForLog(in: directory)
                }
                try writer.write(batch, synced: true)
            })
        try endWrites(loaded.subject, synced: false, &round)
        meter.stop(&round)
        // What a client wrote counts once, so log and row are both in the factor.
        round.userBytes = written
    }
}

extension PutBatch {
    fileprivate init(log count: Int, applied: [UInt8], _ data: Dataset) {
        self.init(count: count, family: BenchFamily.data, data)
        let entries = puts.map { Put(family: BenchFamily.log, key: [UInt8](repeating: 0, count: 8), value: $0.value) }
        puts = entries + puts + [Put(family: BenchFamily.meta, key: Array("applied".utf8), value: values.count)]
        values.append(applied)
        logged = count
    }

    /// Returns the size of the rows in bytes.
    fileprivate mutating func drawEntries(
        _ count: Int, from index: inout UInt64, _ random: inout Randomness, of keys: Int
    ) -> Int {
        var bytes = 0
        for entry in 0..<count {
            Dataset.putBigEndian(index, into: &puts[entry].key, at: 0)
            bytes += set(count + entry, row: random.below(keys), version: random.next())
            puts[entry].value = puts[count + entry].value
            index += 1
        }
        return bytes
    }
}
