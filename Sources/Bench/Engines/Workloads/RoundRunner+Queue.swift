extension RoundRunner {
    private static let queueDepthMax: Int = 1_000

    /// Creates the queue and its backlog.
    func prepareQueue(_ loaded: Loaded) throws {
        try loaded.subject.createFamily(BenchFamily.queue)
        queued = 0..<min(Self.queueDepthMax, loaded.data.keys)
        let writer = loaded.subject.writer()
        var batch = PutBatch(count: 1, family: BenchFamily.queue, loaded.data)
        for item in queued {
            batch.set(0, row: item, version: UInt64(item))
            batch.puts[0].key = loaded.data.generatedKey(item)
            try writer.write(batch, synced: false)
        }
        try loaded.subject.sync()
    }

    /// Each call reads the oldest items, and then deletes them and appends as many in one synced batch.
    /// The read starts at the beginning of the family, so it pays for the tombstones that the engine keeps.
    func cycleQueue(
        _ cell: Cell, _ loaded: Loaded, _ round: inout RoundResult, _ random: inout Randomness, _ seconds: Double
    ) throws {
        let (subject, count) = (loaded.subject, cell.batch ?? 1)
        let writer = subject.writer()
        var batch = PutBatch(count: count, family: BenchFamily.queue, loaded.data)
        var written = 0
        let meter = Meter.start()
        try round.repeatCalls(seconds: seconds, perDraw: 1, keysPerCall: count) {
            batch.draw(&random, of: loaded.data.keys)
            for index in 0..<count { batch.puts[index].key = loaded.data.generatedKey(queued.upperBound + index) }
            batch.deletes = (0..<count).map { (BenchFamily.queue, loaded.data.generatedKey(queued.lowerBound + $0)) }
            queued = queued.lowerBound + count..<queued.upperBound + count
            written += batch.byteCount
        } _: { _ in
            do {
                let view = try subject.view()
                defer { view.close() }
                _ = try view.scan(BenchFamily.queue, from: [0], count: count)
            }
            try writer.write(batch, synced: true)
        }
        try endWrites(subject, synced: true, &round)
        meter.stop(&round)
        round.userBytes = written

        let view = try subject.view()
        defer { view.close() }
        guard try view.get(BenchFamily.queue, loaded.data.generatedKey(queued.lowerBound - 1)) == nil,
            try view.get(BenchFamily.queue, loaded.data.generatedKey(queued.lowerBound)) != nil
        else { throw BenchError("the queue does not start at its oldest item") }
    }
}
