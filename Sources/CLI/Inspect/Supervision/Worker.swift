internal import Engines
internal import FlotillaBackup
internal import FlotillaDataModel
internal import FlotillaInspect
internal import FlotillaSystem
internal import FlotillaTransfer
internal import FoundationEssentials
internal import Glibc

/// The side of the child: reads, writes to standard output, and tells the supervisor how it gets on.
final class Worker {
    let output: Output
    let progress: ReadProgress
    private let pipe: Pipe
    private var paths: [String] = []
    private var archives: [LocalArchive] = []
    private var source: String { paths.map(InspectedStore.dataPath).joined(separator: " or ") }

    /// Where it is and how far, to the supervisor and, for people, onto the terminal.
    private final class Pipe {
        let descriptor: Int32
        let bar = ProgressBar()
        private let encoder = JSONEncoder()
        private var stage = ""
        private var saidAt = 0.0
        /// More often would cost more than it says.
        private static let intervalSeconds = 0.05

        init(_ descriptor: Int32) { self.descriptor = descriptor }

        func send(_ message: WorkerMessage) {
            guard var line = try? encoder.encode(message) else { return }
            line.append(10)
            var rest = line[...]
            while !rest.isEmpty {
                let count = rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
                if count < 0, errno == EINTR { continue }
                // Nobody watches any more: the supervisor was killed.
                guard count > 0 else { ProcessEnd.now(1) }
                rest = rest.dropFirst(count)
            }
        }

        func show(_ progress: ReadProgress) {
            let isNew = progress.stage != stage
            let now = Date().timeIntervalSinceReferenceDate
            guard isNew || now - saidAt >= Self.intervalSeconds else { return }
            saidAt = now
            stage = progress.stage
            send(WorkerMessage(stage: isNew ? stage : nil, records: progress.records))
            bar.show(progress)
        }
    }

    private init(_ descriptor: Int32) {
        let pipe = Pipe(descriptor)
        self.pipe = pipe
        progress = ReadProgress { pipe.show($0) }
        output = Output { isWriting in
            if isWriting { pipe.bar.giveWay() }
            pipe.send(WorkerMessage(isWriting: isWriting))
        }
    }

    /// The worker, in a process that a supervisor has started.
    static func current(_ limits: ReadingLimits) -> Worker? {
        guard let text = getenv(Supervisor.pipeVariable), let descriptor = Int32(String(cString: text)) else {
            return nil
        }
        unsetenv(Supervisor.pipeVariable)
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        // Data: heap and stacks. LMDB's map is address space and a file, and doesn't count.
        limit(__rlimit_resource_t(RLIMIT_DATA.rawValue), to: UInt(limits.memory) << 20)
        limit(__rlimit_resource_t(RLIMIT_CORE.rawValue), to: 0)
        return Worker(descriptor)
    }

    private static func limit(_ resource: __rlimit_resource_t, to value: UInt) {
        var limits = rlimit(rlim_cur: value, rlim_max: value)
        setrlimit(resource, &limits)
    }

    /// About how many bytes there are to read.
    func expect(bytes: UInt64) { pipe.bar.total = bytes }
    func send(_ message: WorkerMessage) { pipe.send(message) }
    func clearBar() { pipe.bar.clear() }

    /// A sentence for people, beside the data.
    func note(_ sentence: String) {
        pipe.bar.clear()
        FlotillaSystem.note(sentence)
    }

    /// Adds the file to a damage error that names none.
    func describe(_ error: EngineError) -> String {
        let sentence = withOrigins(error.sentence)
        guard case .corruption = error, !paths.isEmpty, !paths.contains(where: { sentence.contains("\($0)/") }) else {
            return sentence
        }
        return "\(sentence), in \(source)"
    }

    /// Names URLs in place of their downloaded copies.
    func withOrigins(_ text: String) -> String { archives.reduce(text) { $1.describe($0) } }

    /// Shows the supervisor that a download or a replay advances.
    var heartbeat: () -> Void { { [pipe] in pipe.send(WorkerMessage()) } }

    /// Downloads an archive in S3, or replays a log. The supervisor deletes the files with the scratch directory.
    func fetch(_ path: String, at point: RestorePoint? = nil) throws(EngineError) -> LocalArchive {
        do throws(BackupError) {
            if let point { note("flotilla: replaying the log to \(point.text)") }
            let archive =
                if let point { try LocalArchive(path, at: point, takesLease: false, heartbeat: heartbeat) } else {
                    try LocalArchive(path, heartbeat: heartbeat)
                }
            for text in archive.notes { note("flotilla: \(text)") }
            archives.append(archive)
            return archive
        } catch { throw .mismatch(error.description) }
    }

    /// Opens a store; the error beside a running server names what to do instead.
    func open(_ path: String, at point: RestorePoint? = nil) throws(EngineError) -> InspectedStore {
        let archive = try fetch(path, at: point)
        paths.append(archive.origin ?? path)
        send(WorkerMessage(source: source))
        let store = try InspectedStore(archive.path, progress, origin: archive.origin)
        for warning in store.contentWarnings { note("flotilla: warning: \(warning)") }
        expect(bytes: store.bytesEstimate)
        return store
    }

    func open(_ place: PathArgument) throws(EngineError) -> InspectedStore { try open(place.path, at: place.time.at) }

    /// For an empty result: Redis clients do not see the prefix of a standalone database.
    func suggestDatabase(in store: InspectedStore, selected: RedisDatabase) {
        guard !selected.isStandalone, let database = store.redisDatabase(ofKeysWith: Array("{db".utf8), progress) else {
            return
        }
        note("flotilla: nothing matches, but there are Redis keys; to read them, add --redis-db \(database.number)")
    }

    /// The shards of a store that a user asks for; a note if it lacks the one.
    func shards(of store: InspectedStore, _ selection: RecordSelection) throws(EngineError) -> [UserShard] {
        let shards = try store.userShards(selection)
        if let shard = selection.shard, shards.isEmpty {
            note("flotilla: \(store.path) doesn't hold shard \(shard); `inspect` shows those that it holds")
        }
        return shards
    }
}
