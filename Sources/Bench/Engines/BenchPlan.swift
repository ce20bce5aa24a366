package import Engines

/// What is measured.
package enum Workload: String, CaseIterable, Codable, Sendable {
    /// Batches of puts over keys that exist.
    case write
    /// Entries to a log, the rows that they make, and the applied index, in one synced batch.
    case logApply = "log-apply"
    /// A key that exists, from an open snapshot.
    case get
    /// A key that doesn't exist but lies between keys that do.
    case getMiss = "get-miss"
    /// A snapshot opened for one key that exists, and closed.
    case snapshotGet = "snapshot-get"
    case multiGet = "multi-get"
    case scan
    /// A whole family to files.
    case export
    /// These files into an empty family of another engine of the same kind.
    case ingest
    /// Export and ingest, one after the other.
    case transfer
    /// A copy of the whole engine.
    case checkpoint
    /// The drop of a family, and what the return of its space does to a writer.
    case drop
    /// Anonymous memory with many families, while they are filled and then overwritten.
    case memory
    /// The portable chunk, encoded and decoded in memory.
    case portable
    /// Gets with empty engine caches and an empty page cache.
    case getCold = "get-cold"
    /// Concurrent readers beside a writer.
    case readWhileWriting = "read-while-writing"
    case ycsbA = "ycsb-a", ycsbB = "ycsb-b", ycsbC = "ycsb-c", ycsbE = "ycsb-e", ycsbF = "ycsb-f"
    /// Appends at the tail, and reads and deletes at the head.
    case queue

    /// Leaves out what takes minutes, uses no engine, or resembles another workload.
    static let usual: [Workload] = allCases.filter { ![.memory, .portable, .ycsbC, .ycsbF].contains($0) }

    /// The workloads that clients can send to a host.
    static let throughHost: [Workload] = [.write, .get, .ycsbA, .ycsbB, .ycsbC, .ycsbE, .ycsbF]

    var needsWarmUp: Bool { dataCopies == 1 && self != .getCold }

    /// How many copies of the data set an engine has on disk during this workload.
    var dataCopies: Int {
        switch self {
        case .memory, .portable: 0
        case .export, .checkpoint, .drop: 2
        case .ingest, .transfer: 3
        default: 1
        }
    }

    /// One round says all: there is nothing to merge.
    var roundsMax: Int { self == .memory ? 1 : .max }
}

/// One line of a result: a workload at one value size, batch and durability.
package struct Cell: Hashable, Codable, Sendable {
    package var workload: Workload
    var valueBytes: Int
    /// Keys in a call, where the workload has a choice.
    var batch: Int?
    var isSynced: Bool?

    package init(workload: Workload, valueBytes: Int, batch: Int? = nil, isSynced: Bool? = nil) {
        self.workload = workload
        self.valueBytes = valueBytes
        self.batch = batch
        self.isSynced = isSynced
    }

    package var description: String {
        var words = [workload.rawValue, "\(valueBytes) B"]
        if let batch { words.append("batch \(batch)") }
        if let isSynced { words.append(isSynced ? "synced" : "buffered") }
        return words.joined(separator: ", ")
    }
}

/// Which engine, and whether behind our protocol or called in C.
package struct SubjectName: Hashable, Codable, Sendable, CustomStringConvertible {
    var engine: EngineName
    var isRaw: Bool

    package var description: String { isRaw ? "\(engine)-raw" : "\(engine)" }

    package init(_ engine: EngineName, isRaw: Bool = false) {
        self.engine = engine
        self.isRaw = isRaw
    }

    package init?(_ text: String) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard let kind = parts.first.flatMap({ EngineName(rawValue: String($0))?.descriptor?.name }) else { return nil }
        guard parts.count == 1 || (parts.count == 2 && parts[1] == "raw") else { return nil }
        self.init(kind, isRaw: parts.count == 2)
    }
}

/// A run: what, on which engines, how long.
package struct BenchPlan: Sendable {
    package var engines: [EngineName] = EngineName.durable
    package var raw = false
    /// Measures managed hosts instead of the engines themselves.
    var usesHosts: Bool = false
    package var workloads: [Workload] = Workload.usual
    package var valueSizes = [256]
    package var keyBytes: Int = Dataset.keyBytes
    package var batches = [1, 32, 256]
    /// Seconds of one round.
    package var seconds: Double = 0.2
    var rounds: Int = 4
    /// Keys to generate, or rows to sample from the source. `nil` selects the default.
    package var keys: Int?
    /// Replaces the generated data.
    private(set) var source: SourceCopy?
    /// YCSB clients, and readers beside the writer.
    var threads: Int = 2
    var skew: Double = OperationMix.ycsbSkew
    var cacheMebibytes: Int = 256
    var engineOptions: [String] = []
    package var tunings: [EngineName: EngineTuning] = [:]
    /// Families of the memory workload.
    package var families = 256
    /// Bytes of keys and values that the memory workload fills.
    package var fillBytes = 1 << 30
    package var churnSeconds = 30.0

    package init() {}

    static let typicalBatch: Int = 32
    private static let defaultKeys: Int = 100_000

    enum Limits {
        /// LMDB and the log want more than a few bytes; beyond 64 KiB the disk alone is measured.
        static let valueBytes = 16...65_536
        /// LMDB's library takes no longer keys.
        static let keyBytes: ClosedRange<Int> = Dataset.keyBytes...500
        static let batch = 1...65_536
        static let keys = 1_000...1_000_000_000
        static let families = 1...4_096
        static let rounds = 1...1_000
        static let seconds = 0.01...600.0
        static let fillMiB = 1...65_536
        static let threads: ClosedRange<Int> = 1...128
        static let skew: ClosedRange<Double> = 0...10
        /// Without `--keys`, large values mean fewer keys.
        static let defaultBytesMax: Int = 512 << 20
        /// Limits the batches of a source with large rows.
        static let batchBytesMax: Int = 16 << 20
    }

    /// Every engine and, with `raw`, its C library beside it, if it has one.
    package var subjects: [SubjectName] {
        engines.flatMap { engine in
            raw && rawSubjects[engine] != nil
                ? [SubjectName(engine), SubjectName(engine, isRaw: true)] : [SubjectName(engine)]
        }
    }

    /// Keys that are loaded at a value size.
    package func loadedKeys(_ valueBytes: Int) -> Int {
        source?.rows ?? keys ?? min(Self.defaultKeys, Limits.defaultBytesMax / (valueBytes + keyBytes))
    }

    func loadedBytes(_ valueBytes: Int) -> Int {
        source?.bytes ?? loadedKeys(valueBytes) * (valueBytes + keyBytes)
    }

    /// Runs on the source's rows. Results are labelled with their mean value size.
    package mutating func use(_ source: SourceCopy) {
        self.source = source
        valueSizes = [source.valueBytes / source.rows]
    }

    /// Allows for the timed work, and for loading or copying the data at 256 KiB/s.
    func requestTimeoutSeconds(_ cell: Cell) -> Double {
        let bytes = cell.workload == .memory ? fillBytes : loadedBytes(cell.valueBytes)
        return 600 + 2 * seconds + churnSeconds + Double(bytes >> 18)
    }

    /// Reads first, on data that has settled; what changes the data last.
    package func cells(_ valueBytes: Int) -> [Cell] {
        let order: [Workload] = [
            .portable, .get, .getMiss, .snapshotGet, .multiGet, .scan, .ycsbC, .getCold, .export, .ingest, .transfer,
            .checkpoint, .write, .logApply, .readWhileWriting, .ycsbB, .ycsbA, .ycsbF, .ycsbE, .queue, .drop, .memory,
        ]
        let batchMax = source.map { max(1, Limits.batchBytesMax / ($0.bytes / $0.rows)) } ?? .max
        let batches = batches.map { min($0, batchMax) }.distinct
        let typicalBatch = min(Self.typicalBatch, batchMax)
        return order.filter(workloads.contains).flatMap { workload -> [Cell] in
            if usesHosts { return [Cell(workload: workload, valueBytes: valueBytes)] }
            switch workload {
            case .write:
                return [false, true].flatMap { isSynced in
                    batches.map { Cell(workload: workload, valueBytes: valueBytes, batch: $0, isSynced: isSynced) }
                }
            case .logApply:
                return batches.map { Cell(workload: workload, valueBytes: valueBytes, batch: $0, isSynced: true) }
            case .multiGet: return [Cell(workload: workload, valueBytes: valueBytes, batch: typicalBatch)]
            case .readWhileWriting, .queue:
                return [Cell(workload: workload, valueBytes: valueBytes, batch: typicalBatch, isSynced: true)]
            case .ycsbA, .ycsbB, .ycsbE, .ycsbF:
                return [Cell(workload: workload, valueBytes: valueBytes, isSynced: false)]
            case .scan: return [Cell(workload: workload, valueBytes: valueBytes, batch: 1_000)]
            case .drop:
                return [false, true].map { Cell(workload: workload, valueBytes: valueBytes, isSynced: $0) }
            default: return [Cell(workload: workload, valueBytes: valueBytes)]
            }
        }
    }

    /// The order of a round: the engines take turns at being first, and so do an engine and its C library.
    package func order(round: Int) -> [SubjectName] {
        let turn = round % max(1, engines.count)
        let rotated = engines[turn...] + engines[..<turn]
        return rotated.flatMap { engine in
            let pair = subjects.filter { $0.engine == engine }
            return (round / max(1, engines.count)) % 2 == 0 ? pair : pair.reversed()
        }
    }
}
