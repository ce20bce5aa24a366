internal import Engines

/// Runs rounds on one subject, in a process that has no other: so memory, CPU time and written bytes are its own.
package final class RoundRunner {
    let name: SubjectName
    var plan: BenchPlan
    /// Everything that the subject writes lies here.
    let directory: String
    var loaded: Loaded?
    /// The engine that takes in what this one exports, once a workload has wanted it.
    private var receiver: (any Subject)?
    /// The next entry of the log.
    var logIndex: UInt64 = 1
    /// The items in the queue.
    var queued: Range<Int> = 0..<0
    /// Whether the data has been read since the engine was opened.
    var isWarm: Bool = false
    private var loadedDiskBytes: UInt64?

    struct Loaded {
        var data: Dataset
        var subject: any Subject
    }

    /// Waiting for background work: after a round, and after loading.
    private static let settleSecondsMax = 2.0
    private static let loadSettleSecondsMax = 30.0
    /// Keys in a batch while loading.
    private static let loadBatch = 256

    package init(_ name: SubjectName, _ plan: BenchPlan, directory: String) {
        self.name = name
        self.plan = plan
        self.directory = directory
    }

    var engineDirectory: String { "\(directory)/engine" }

    func open(_ path: String) throws -> any Subject {
        try name.open(path, tuning: plan.tunings[name.engine] ?? EngineTuning())
    }

    /// The memory engine keeps nothing when it closes, and the C subjects can only create a store.
    private var canReopen: Bool { !name.isRaw && name.engine != .memory }

    /// Makes ready what the rounds of a cell need.
    package func prepare(_ cell: Cell) throws {
        guard cell.workload != .memory, cell.workload != .portable else { return }
        let loaded = try load(cell.valueBytes)
        if cell.workload.needsWarmUp, !isWarm { try warmEngineCaches(loaded) }
        if cell.workload == .queue { try prepareQueue(loaded) }
        if cell.workload == .logApply {
            for family in [BenchFamily.log, BenchFamily.meta] {
                try loaded.subject.createFamily(family)
            }
            logIndex = 1
        }
    }

    /// One round; `nil` if this subject can't do it. A number below 0 is a short round that only warms up.
    package func round(_ cell: Cell, number: Int) throws -> RoundResult? {
        var round = RoundResult()
        let seconds = number < 0 ? plan.seconds / 4 : plan.seconds
        var random = Randomness(Self.seed(cell, number))
        if cell.workload == .memory {
            try fillAndChurn(cell, &round, &random)
        } else if cell.workload == .portable {
            try encodeAndDecode(cell, &round, seconds)
        } else if cell.workload == .getCold {
            guard canReopen else { return nil }
            let data = try load(cell.valueBytes).data
            try readCold(data, &round, &random, seconds)
        } else {
            let loaded = try load(cell.valueBytes)
            if loaded.subject.buffersOnOneThread, cell.isSynced == false, cell.workload != .write { return nil }
            switch cell.workload {
            case .get, .getMiss, .snapshotGet, .multiGet, .scan: try read(cell, loaded, &round, &random, seconds)
            case .write: try write(cell, loaded, &round, &random, seconds)
            case .logApply: try applyLog(cell, loaded, &round, &random, seconds)
            case .export, .ingest, .transfer: try move(cell, loaded, &round, seconds)
            case .checkpoint:
                if name.engine == .memory { return nil }
                try checkpoint(loaded, &round, seconds)
            case .drop: try drop(cell, loaded, &round, seconds)
            case .readWhileWriting: try readWhileWriting(cell, loaded, &round, seed: random.next(), seconds)
            case .ycsbA, .ycsbB, .ycsbC, .ycsbE, .ycsbF:
                guard let mix = OperationMix(rawValue: cell.workload.rawValue) else { return nil }
                try runMix(mix, loaded, &round, seed: random.next(), seconds)
            case .queue: try cycleQueue(cell, loaded, &round, &random, seconds)
            case .memory, .portable, .getCold: break
            }
        }
        round.anonymousBytes = max(round.anonymousBytes, anonymousBytesNow())
        round.diskBytes = max(round.diskBytes, directoryBytes(engineDirectory))
        round.loadedDiskBytes = loadedDiskBytes
        return round
    }

    /// Clears away what `prepare` made.
    package func finish(_ cell: Cell) throws {
        if cell.workload == .getCold, canReopen, let data = loaded?.data { try reopen(data, after: warmPageCache) }
        guard cell.workload == .logApply || cell.workload == .queue, let loaded else { return }
        for family in cell.workload == .queue ? [BenchFamily.queue] : [BenchFamily.log, BenchFamily.meta] {
            try loaded.subject.dropFamily(family)
        }
        while try loaded.subject.reclaim() {}
        try loaded.subject.compact()
        settle(secondsMax: Self.loadSettleSecondsMax)
    }

    /// Closes the engine and removes its files.
    package func unload() throws {
        try receiver?.close()
        receiver = nil
        try loaded?.subject.close()
        loaded = nil
        loadedDiskBytes = nil
        isWarm = false
        removeTree(directory, itself: true)
    }

    /// The same cell and round is the same work for every subject.
    private static func seed(_ cell: Cell, _ number: Int) -> UInt64 {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for byte in "\(cell.description) \(number)".utf8 { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
        return hash
    }

    // MARK: - Data

    private func load(_ valueBytes: Int) throws -> Loaded {
        if let loaded, loaded.data.valueBytes == valueBytes { return loaded }
        if loaded != nil { try unload() }
        let data =
            try plan.source.map { Dataset(try SourceRows(directory: $0.directory), meanValueBytes: valueBytes) }
            ?? Dataset(keys: plan.loadedKeys(valueBytes), keyBytes: plan.keyBytes, valueBytes: valueBytes)
        try makeDirectory(engineDirectory)
        let subject = try open(engineDirectory)
        let made = Loaded(data: data, subject: subject)
        loaded = made
        try fill(BenchFamily.data, made)
        guard canReopen else { return made }
        loadedDiskBytes = try compactedBytes(of: subject)
        return Loaded(data: data, subject: try reopen(data) {})
    }

    /// The size after `group compact`, without free pages or preallocated logs. Only a copy is compacted, so that the
    /// workloads run on the same layout as the C libraries.
    private func compactedBytes(of subject: any Subject) throws -> UInt64 {
        let path = "\(directory)/compacted"
        defer { removeTree(path, itself: true) }
        try subject.checkpoint(to: path)
        let copy = try name.engine.open(path, tuning: plan.tunings[name.engine] ?? EngineTuning())
        try copy.compactFiles()
        try copy.close()
        return directoryBytes(path)
    }

    /// Creates a family and loads every key of the data set, in order.
    func fill(_ family: UInt64, _ loaded: Loaded) throws {
        let subject = loaded.subject
        try subject.createFamily(family)
        let writer = subject.writer()
        var row = 0
        while row < loaded.data.keys {
            var batch = PutBatch(count: min(Self.loadBatch, loaded.data.keys - row), family: family, loaded.data)
            var (count, bytes) = (0, 0)
            while count < batch.puts.count, bytes < BenchPlan.Limits.batchBytesMax {
                bytes += batch.set(count, row: row + count, version: nil)
                count += 1
            }
            batch.puts.removeSubrange(count...)
            try writer.write(batch, synced: false)
            row += count
        }
        try subject.sync()
        try subject.compact()
        settle(secondsMax: Self.loadSettleSecondsMax)
    }

    /// A second engine of the same kind, beside the first.
    func receivingSubject() throws -> any Subject {
        if let receiver { return receiver }
        let path = "\(directory)/receiver"
        try makeDirectory(path)
        let opened = try open(path)
        receiver = opened
        return opened
    }

    /// Ends a round of writes: what is buffered is made durable on the clock, what runs behind is waited for off it.
    func endWrites(_ subject: any Subject, synced: Bool, _ round: inout RoundResult) throws {
        if !synced {
            let start = nanosecondsNow()
            try subject.sync()
            round.busyNanoseconds += nanosecondsNow() - start
            round.timeline?.record(keys: 0, at: nanosecondsNow())
        }
        settle(secondsMax: Self.settleSecondsMax)
    }
}
