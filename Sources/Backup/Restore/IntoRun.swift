internal import Engines
internal import FlotillaDataModel
internal import FlotillaInspect
internal import FlotillaSystem
internal import FoundationEssentials
internal import Keyspace
internal import Synchronization

/// Puts an archive's keys into a live cluster.
///
/// Order: the cluster is asked who it is, an unfinished restore is found, everything is read and verified once, and only
/// then the first key is written. From then on `progressPath` says how far it is. Puts that were on their way when a run
/// ended are repeated by the next one; repeated, they leave what they left before.
package struct IntoRun {
    let request: IntoRequest
    let destination: any KeyDestination
    let bar = TerminalBar()
    var say: (String) -> Void = note

    package init(request: IntoRequest, destination: any KeyDestination, say: @escaping (String) -> Void = note) {
        self.request = request
        self.destination = destination
        self.say = say
    }
    /// Since the run began.
    package var clock: () -> Duration = {
        let start = ContinuousClock.now
        return { ContinuousClock.now - start }
    }()

    /// One task writes while the next one's records are read. They share the window.
    private static let tasksMax: Int = 2
    /// The memory of a collection's element beyond its bytes.
    private static let elementOverhead: Int = 64

    private enum Event: Sendable {
        case answered([(number: Int, wasWritten: Bool)])
        /// All records of a task are answered.
        case taskEnded
        case failed(DestinationError)
        case tick
        case interrupted(signal: Int32)
    }

    package func run() async throws(IntoError) -> IntoSummary {
        let keys = try engine { () throws(EngineError) in
            if let path = request.progressPath, InspectFiles.isInside(path, request.archive) {
                throw .mismatch("\(path) is inside the archive, which must not change; give --progress FILE")
            }
            return try ArchiveKeys(request.archive, prefix: request.onlyPrefix, selection: request.selection)
        }
        for note in keys.notes { say("note: \(note)") }
        let map = try await patiently { () async throws(DestinationError) in try await destination.shardMap() }
        let clusterID = BytesText.hex(map.clusterID)
        let job = IntoProgress.Job(
            seal: keys.archive.seal, clusterID: clusterID, prefix: request.storedPrefix, onlyPrefix: request.onlyPrefix,
            existing: request.existing, onlyShards: keys.selectedShards?.sorted())
        let path = request.progressPath ?? ""
        let found = try engine { () throws(EngineError) in path.isEmpty ? nil : try IntoProgress.load(path) }
        if let refusal = found?.refusal(for: job, path) {
            throw IntoError(.failed, refusal)
        }
        if let found {
            say("resuming after \(found.answered.keys) of \(counted(found.keysTotal, "key")) (\(path))")
        } else if case .groups(let gids) = request.selection, request.prefix.isEmpty {
            try engine { () throws(EngineError) in try keys.placement.checkUnchanged(gids, in: map) }
        }
        var progress = if let found { found } else { try await begin(job, keys) }
        let expired = try await put(keys, &progress)
        bar.clear()
        if !path.isEmpty { IntoProgress.remove(path) }
        return IntoSummary(
            clusterId: clusterID, keys: progress.answered.keys, bytes: progress.answered.bytes,
            kept: progress.answered.kept, expired: expired, wasResumed: found != nil)
    }

    // MARK: - Before the first write

    /// Reads the archive once, and refuses what can't be put whole.
    private func begin(_ job: IntoProgress.Job, _ keys: ArchiveKeys) async throws(IntoError) -> IntoProgress {
        let room = Limits.keyBytesMax - request.prefix.count
        let total = keys.bytesEstimate
        let reading = ReadProgress { progress in
            bar.show(progress.bytes, of: total, "verified, \(progress.stage)")
        }
        let measure: ArchiveKeys.Measure
        do throws(EngineError) { measure = try keys.measure(keyBytesMax: room, reading) } catch {
            bar.clear()
            throw IntoError(error, outcome: "nothing was written")
        }
        bar.clear()
        if let long = measure.firstLong {
            throw IntoError(
                .failed,
                "with the prefix \(measure.longKeys) of \(measure.keys) keys would have more than \(Limits.keyBytesMax) "
                    + "bytes, first \"\(BytesText.escaped(long.key))\" of shard \(long.shard), which has "
                    + "\(long.key.count) without it; nothing was written; give a prefix of at most "
                    + "\(Limits.keyBytesMax - measure.longestKey) bytes")
        }
        if measure.keys == 0, request.requiresMatch, !request.onlyPrefix.isEmpty {
            throw IntoError(
                .failed,
                "\(request.archive) holds no key that begins with \"\(BytesText.escaped(request.onlyPrefix))\"; nothing "
                    + "was written")
        }
        let under = request.restoredKey(request.onlyPrefix)
        let there = try await patiently { () async throws(DestinationError) in
            request.keepsDatabases ? nil : try await destination.firstKey(withPrefix: under)
        }
        if let there {
            say(
                """
                note: the cluster holds keys under "\(BytesText.escaped(under))" already, first \
                "\(BytesText.escaped(there))"; keys that are being restored 
                """
                    + (request.existing == .overwrite ? "will be overwritten" : "keep their values"))
        }
        let progress = IntoProgress(
            job: job, archivePath: request.archive, keysTotal: measure.keys, bytesTotal: measure.bytes,
            answered: PutWindow.Answered())
        try engine { () throws(EngineError) in try save(progress) }
        return progress
    }

    private func save(_ progress: IntoProgress) throws(EngineError) {
        guard let path = request.progressPath else { return }
        do throws(EngineError) { try progress.save(path) } catch {
            throw .mismatch(
                "can't write the restore progress file (\(error)); give a writable path with --progress")
        }
    }

    // MARK: - The puts

    /// Returns the number of expired keys.
    private func put(_ keys: ArchiveKeys, _ progress: inout IntoProgress) async throws(IntoError) -> UInt64 {
        let (events, feed) = AsyncStream.makeStream(of: Event.self)
        let isOver = Flag()
        defer { isOver.set() }
        let tick = request.tick
        let ticker = Task {
            while !Task.isCancelled {
                try? await Task.sleep(for: tick)
                feed.yield(.tick)
            }
        }
        defer { ticker.cancel() }
        let signals = SignalWatch { feed.yield(.interrupted(signal: $0)) }
        defer { signals.end() }

        try engine { () throws(EngineError) in try keys.goOn(after: progress.answered.last) }
        var window = PutWindow(after: progress.answered)
        let start = clock()
        var pacer = Pacer(perSecond: request.rate)
        var patience = Patience(limit: request.patience, at: start)
        var savedAt = start
        var isRead = false
        // Reading pauses for a collection of several pages, which bounds memory.
        var largeCollection: Int?
        var tasks = 0
        var expired: UInt64 = 0
        let keysBefore = progress.answered.keys
        defer { progress.answered = window.answered }
        var next = events.makeAsyncIterator()
        while true {
            var (chunk, chunkBytes) = ([RecordRestore](), 0)
            var mayRead: Bool { !isRead && largeCollection == nil && tasks < Self.tasksMax && window.hasRoom }
            var isChunkFull: Bool {
                chunk.count >= PutWindow.countMax / Self.tasksMax || chunkBytes >= PutWindow.bytesMax / Self.tasksMax
            }
            while mayRead, !isChunkFull, pacer.isOpen(at: clock()) {
                let record: ArchiveKeys.Record?
                do throws(EngineError) { record = try keys.next() } catch {
                    bar.clear()
                    try keepProgress(&progress, window)
                    throw IntoError(error, outcome: resumeHint(window))
                }
                guard let record else {
                    isRead = true
                    break
                }
                pacer.take(at: clock())
                let overhead = (record.page?.items.joined().count ?? 0) * Self.elementOverhead
                let number = window.begin(record.position, bytes: record.bytes, overhead: overhead)
                let hasExpired = record.end.map { Double($0) <= Date().timeIntervalSince1970 * 1_000 } ?? false
                if hasExpired { expired += 1 }
                if let page = record.page, page.next != nil, !request.isDryRun {
                    let collection = CollectionRestore(
                        key: request.restoredKey(record.position.key), position: record.position, first: page,
                        request: request, destination: destination)
                    (largeCollection, tasks) = (number, tasks + 1)
                    send(collection, number: number, hasExpired: hasExpired, isOver, feed)
                } else {
                    chunk.append(RecordRestore(record, number: number, hasExpired: hasExpired, request))
                    chunkBytes += record.bytes + overhead
                }
            }
            if !chunk.isEmpty {
                tasks += 1
                send(chunk, isOver, feed)
                if isChunkFull { continue }
            }
            if isRead, window.isEmpty { return expired }
            guard let event = await next.next() else { return expired }
            switch event {
            case .taskEnded: tasks -= 1
            case .answered(let records):
                for (number, wasWritten) in records {
                    window.finish(number, wasWritten: wasWritten)
                    if largeCollection == number { largeCollection = nil }
                }
                if patience.answered(at: clock()) { tell("the cluster answers again") }
            case .failed(let error):
                let advice = error.mayPass ? patience.failed(at: clock()) : .giveUp
                if advice == .tryAgainAndSay {
                    tell(retryNote(error))
                }
                guard advice == .giveUp else { break }
                bar.clear()
                try keepProgress(&progress, window)
                throw IntoError(Self.cause(of: error), "\(error.sentence); \(resumeHint(window))")
            case .tick:
                let now = clock()
                show(window.answered, progress, keysBefore, now - start)
                guard now - savedAt >= request.saveInterval, window.answered != progress.answered else { break }
                savedAt = now
                try keepProgress(&progress, window)
            case .interrupted(let signal):
                bar.clear()
                try keepProgress(&progress, window)
                throw IntoError(.interrupted(signal: signal), "interrupted; \(resumeHint(window))")
            }
        }
    }

    /// Repeats the records without a response until all have one, one is refused, or the run has ended.
    private func send(_ chunk: [RecordRestore], _ isOver: Flag, _ feed: AsyncStream<Event>.Continuation) {
        Task { [destination, pause = request.pause] in
            var pending = chunk
            while !pending.isEmpty, !isOver.isSet {
                let (outcomes, error) = await destination.execute(each: pending.map(\.transaction))
                var answered: [(number: Int, wasWritten: Bool)] = []
                for (var record, outcome) in zip(exchange(&pending, with: []), outcomes) {
                    if let outcome, let wasWritten = record.finish(with: outcome) {
                        answered.append((record.number, wasWritten))
                    } else {
                        pending.append(record)
                    }
                }
                if !answered.isEmpty { feed.yield(.answered(answered)) }
                if let error, await !Self.mayRetry(after: error, pause, feed) { return }
            }
            feed.yield(.taskEnded)
        }
    }

    private func send(
        _ collection: CollectionRestore, number: Int, hasExpired: Bool, _ isOver: Flag,
        _ feed: AsyncStream<Event>.Continuation
    ) {
        Task { [existing = request.existing, pause = request.pause] in
            while !isOver.isSet {
                do throws(DestinationError) {
                    let wasWritten = try await collection.run() || existing == .overwrite || hasExpired
                    feed.yield(.answered([(number, wasWritten)]))
                    break
                } catch {
                    guard await Self.mayRetry(after: error, pause, feed) else { return }
                }
            }
            feed.yield(.taskEnded)
        }
    }

    /// Reports an error, and pauses if it may pass.
    private static func mayRetry(
        after error: DestinationError, _ pause: Duration, _ feed: AsyncStream<Event>.Continuation
    ) async -> Bool {
        feed.yield(.failed(error))
        if error.mayPass { try? await Task.sleep(for: pause) }
        return error.mayPass
    }

    /// Says something where the bar may be.
    private func tell(_ sentence: String) {
        bar.clear()
        say(sentence)
    }

    private func keepProgress(_ progress: inout IntoProgress, _ window: PutWindow) throws(IntoError) {
        progress.answered = window.answered
        let now = progress
        try engine { () throws(EngineError) in try save(now) }
    }

    private func show(
        _ answered: PutWindow.Answered, _ progress: IntoProgress, _ keysBefore: UInt64, _ time: Duration
    ) {
        let rate = UInt64(Double(answered.keys - keysBefore) / max(0.1, time / .seconds(1)))
        let place = answered.last.map { ", shard \($0.shard)" } ?? ""
        bar.show(
            answered.bytes, of: progress.bytesTotal,
            "\(answered.keys) of \(counted(progress.keysTotal, "key")), \(humanBytes(answered.bytes)), \(rate) keys/s\(place)"
        )
    }

    private func resumeHint(_ window: PutWindow) -> String {
        guard !request.isDryRun else { return "nothing was written" }
        return "restored \(counted(window.answered.keys, "key")); repeat the command"
            + (request.progressPath.map { " to resume (\($0))" } ?? " with the location \(request.archive)")
    }

    // MARK: - Errors

    private func engine<Result>(_ body: () throws(EngineError) -> Result) throws(IntoError) -> Result {
        do throws(EngineError) { return try body() } catch {
            bar.clear()
            throw IntoError(error)
        }
    }

    /// Asks until there is an answer, or patience ends.
    private func patiently<Result>(
        _ body: () async throws(DestinationError) -> Result
    ) async throws(IntoError) -> Result {
        var patience = Patience(limit: request.patience, at: clock())
        while true {
            do throws(DestinationError) { return try await body() } catch {
                switch error.mayPass ? patience.failed(at: clock()) : .giveUp {
                case .giveUp: throw IntoError(Self.cause(of: error), "\(error.sentence); nothing was written")
                case .tryAgainAndSay:
                    say(retryNote(error))
                case .tryAgain: break
                }
                try? await Task.sleep(for: request.pause)
            }
        }
    }

    private func retryNote(_ error: DestinationError) -> String {
        "flotilla: \(error.sentence); trying again, for \(Self.seconds(request.patience)) seconds at most"
    }

    private static func cause(of error: DestinationError) -> IntoError.Cause {
        error.code == .unavailable ? .unavailable : .failed
    }

    private static func seconds(_ duration: Duration) -> String { plain(duration / .seconds(1)) }
}

/// Says to the puts that nobody waits for them any more.
private final class Flag: Sendable {
    private let value = Atomic<Bool>(false)
    var isSet: Bool { value.load(ordering: .relaxed) }
    func set() { value.store(true, ordering: .relaxed) }
}
