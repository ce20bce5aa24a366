public import Client
internal import Histogram
public import Keyspace
internal import Synchronization

/// Moves one shard to and fro between two groups under load: for how long nobody who uses it gets an answer, and what the
/// others notice.
public struct MoveBench: Sendable {
    public var shard: ShardID = 0
    /// What is put into the shard before.
    public var mebibytes = 64
    /// Each size is as likely as any other.
    public var valueBytes = 200...4_096
    /// An earlier run has put it there.
    public var isFilled = false
    public var moves = 20
    public var writers = 16
    public var readers = 16
    /// So many of a hundred callers use the shard that moves, the others any other.
    public var share = 25
    /// Between two moves, and before the first: what is counted there is what the others get without a move.
    public var pauseSeconds = 2.0

    public init() {}

    /// What one move was like. Times in milliseconds.
    public struct Move: Sendable, Encodable {
        public var from: GroupID
        public var to: GroupID
        /// Until the target served, and until the source had removed its copy.
        public var arrived: Double
        public var collected: Double
        /// The longest time without a success on the shard; `nil`: nobody has asked.
        public var writeGap: Double?
        public var readGap: Double?
        /// From the last write that the source acknowledged to the first one that the target did.
        public var cutoverGap: Double?
        /// When the longest gap of writes ended, since the move was ordered: the target's log says which step that was.
        public var writeGapAt: Double?
        /// The longest gap of writes in the pause before: what disk and engine cause without a move.
        public var writeGapBefore: Double?
        /// Operations a second on other shards while it moved, as a part of those before.
        public var others: Double?
        /// The same as numbers: while it moved, and in the pause before.
        public var othersPerSecond: Double
        public var othersPerSecondBefore: Double
        /// The slowest in a hundred of these, as a part of what it took before.
        public var othersP99: Double?
    }

    public struct Result: Sendable, Encodable {
        public var shard: ShardID
        public var mebibytes: Int
        public var keys: Int
        public var writers: Int
        public var readers: Int
        public var errors: Int
        public var firstError: String?
        public var moves: [Move]
    }

    /// What stops a run before it begins, or in the middle.
    public struct Obstacle: Error, CustomStringConvertible { public var description: String }

    // MARK: - What is seen

    private struct Seen {
        var last: ContinuousClock.Instant
        var longest: Duration = .zero
        var longestEnd: ContinuousClock.Instant?
        var count = 0
        /// The group that served the last operation, and the gap in which it changed.
        var owner: GroupID?
        var cutover: Duration?
        /// Microseconds that each took.
        var times = Histogram<UInt64>(highestTrackableValue: 100_000_000, numberOfSignificantValueDigits: .two)

        var p99: Double { count == 0 ? 0 : Double(times.valueAtPercentile(99)) }

        mutating func noteOwner(_ current: GroupID?, at now: ContinuousClock.Instant) {
            if count > 0, owner != current, cutover == nil { cutover = now - last }
            owner = current
        }

        mutating func endGap(at now: ContinuousClock.Instant) {
            if now - last > longest { (longest, longestEnd) = (now - last, now) }
            last = now
        }
    }

    private enum Kind: Int, CaseIterable { case write, read, other }

    private final class Watch: Sendable {
        let isFinished: Atomic<Bool> = Atomic(false)
        private let seen: Mutex<[Seen]>
        private let failures = Mutex<(count: Int, first: String?)>((0, nil))

        init() { seen = Mutex(Kind.allCases.map { _ in Seen(last: .now) }) }

        func succeeded(_ kind: Kind, at owner: GroupID?, since start: ContinuousClock.Instant) {
            let now = ContinuousClock.now
            seen.withLock { seen in
                seen[kind.rawValue].noteOwner(owner, at: now)
                seen[kind.rawValue].endGap(at: now)
                seen[kind.rawValue].count += 1
                seen[kind.rawValue].times.record(UInt64(max(0, (now - start) / .microseconds(1))))
            }
        }

        func failed(_ message: String) { failures.withLock { $0 = ($0.count + 1, $0.first ?? message) } }

        var errors: (count: Int, first: String?) { failures.withLock { $0 } }

        func begin() {
            let now = ContinuousClock.now
            seen.withLock { seen in for kind in seen.indices { seen[kind] = Seen(last: now) } }
        }

        /// With the gap that is still open.
        func end() -> [Seen] {
            let now = ContinuousClock.now
            return seen.withLock { seen in
                seen.map { seen in
                    var seen = seen
                    seen.endGap(at: now)
                    return seen
                }
            }
        }
    }

    // MARK: - The run

    /// - Parameter progress: gets a line for each move.
    public func run(
        _ client: FlotillaClient, _ controller: ControllerClient, progress: @Sendable (Move) -> Void
    ) async throws -> Result {
        let map = try await controller.query().map
        guard let row = map.row(shard) else {
            throw Obstacle(description: "there is no shard \(shard), only 0 to \(map.shardCount - 1)")
        }
        guard row.move == nil else {
            throw Obstacle(description: "shard \(shard) is already migrating; wait, or choose another --shard")
        }
        let others = map.groups.filter { $0.key != row.gid && !$0.value.isLeaving }.keys.sorted()
        guard let other = others.first else {
            throw Obstacle(description: "the cluster has only one group; join a second group as the migration target")
        }
        let keys = keys(map.shardCount)
        let values = Values(valueBytes)
        if !isFilled { try await load(client, keys.own, values) }
        let watch = Watch()
        let callers = Task {
            await withTaskGroup(of: Void.self) { group in
                for number in 0..<writers + readers {
                    group.addTask(executorPreference: FlotillaClient.executor()) {
                        await call(client, number, keys, values, watch)
                    }
                }
            }
        }
        defer { callers.cancel() }
        var result = Result(
            shard: shard, mebibytes: mebibytes, keys: keys.own.count, writers: writers, readers: readers,
            errors: 0, firstError: nil, moves: [])
        var (from, to) = (row.gid, other)
        for _ in 0..<moves {
            watch.begin()
            try await Task.sleep(for: .seconds(pauseSeconds))
            let move = try await move(from, to, controller, watch, before: watch.end())
            progress(move)
            result.moves.append(move)
            (from, to) = (to, from)
        }
        // Cancelling would fail an operation that is about to start, and count it as an error.
        watch.isFinished.store(true, ordering: .relaxed)
        await callers.value
        (result.errors, result.firstError) = watch.errors
        return result
    }

    private func move(
        _ from: GroupID, _ to: GroupID, _ controller: ControllerClient, _ watch: Watch, before quiet: [Seen]
    ) async throws -> Move {
        func milliseconds(_ time: Duration) -> Double { time / .milliseconds(1) }
        watch.begin()
        let start = ContinuousClock.now
        var map = try await controller.move(shard: shard, to: to).map
        var arrived: Duration?
        while true {
            let row = map.row(shard)
            if row?.gid == to, arrived == nil { arrived = ContinuousClock.now - start }
            if let row, row.move == nil {
                guard row.gid == to else { throw Obstacle(description: "the move to group \(to) was rejected") }
                break
            }
            guard ContinuousClock.now - start < .seconds(600) else {
                throw Obstacle(description: "the migration to group \(to) did not finish within 600 s")
            }
            map = try await controller.query(newerThan: map.number, wait: .seconds(2)).map
        }
        let took = ContinuousClock.now - start
        let seen = watch.end()
        func gap(_ kind: Kind, in seen: [Seen]) -> Double? {
            seen[kind.rawValue].count == 0 ? nil : milliseconds(seen[kind.rawValue].longest)
        }
        let (other, before) = (seen[Kind.other.rawValue], quiet[Kind.other.rawValue])
        let writeGap = gap(.write, in: seen)
        let (rate, rateBefore) = (Double(other.count) / (took / .seconds(1)), Double(before.count) / pauseSeconds)
        return Move(
            from: from, to: to, arrived: milliseconds(arrived ?? took), collected: milliseconds(took),
            writeGap: writeGap, readGap: gap(.read, in: seen),
            cutoverGap: seen[Kind.write.rawValue].cutover.map(milliseconds),
            writeGapAt: writeGap == nil
                ? nil : seen[Kind.write.rawValue].longestEnd.map { milliseconds($0 - start) },
            writeGapBefore: gap(.write, in: quiet),
            others: rateBefore > 0 ? rate / rateBefore : nil, othersPerSecond: rate,
            othersPerSecondBefore: rateBefore,
            othersP99: before.p99 > 0 && other.count > 0 ? other.p99 / before.p99 : nil)
    }

    // MARK: - Keys and callers

    private typealias Keys = (own: [[UInt8]], other: [[UInt8]])

    /// Of the shard as many as make up its size, of the others a thousand.
    private func keys(_ shardCount: Int) -> Keys {
        var keys: Keys = ([], [])
        let wanted = max(1, (mebibytes << 20) / ((valueBytes.lowerBound + valueBytes.upperBound) / 2))
        var number = 0
        while keys.own.count < wanted || (shardCount > 1 && keys.other.count < 1_000) {
            let key = Array("move:\(number)".utf8)
            number += 1
            if Slot.shard(of: key, shardCount: shardCount) == shard {
                if keys.own.count < wanted { keys.own.append(key) }
            } else if keys.other.count < 1_000 {
                keys.other.append(key)
            }
        }
        return keys
    }

    /// Bytes that don't compress: a copy is as large as it says, however often it is written over.
    private struct Values {
        private static let startsCount = 1 << 20
        private let sizes: ClosedRange<Int>
        private let noise: [UInt8]

        init(_ sizes: ClosedRange<Int>) {
            self.sizes = sizes
            var state: UInt64 = 1
            noise = (0..<Self.startsCount + sizes.upperBound).map { _ in UInt8(draw(&state, below: 256)) }
        }

        func next(_ state: inout UInt64) -> [UInt8] {
            let start = draw(&state, below: Self.startsCount)
            return Array(noise[start..<start + sizes.lowerBound + draw(&state, below: sizes.count)])
        }
    }

    /// Knuth's linear congruential generator of MMIX.
    private static func draw(_ state: inout UInt64, below end: Int) -> Int {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int(state >> 33) % end
    }

    private func load(_ client: FlotillaClient, _ keys: [[UInt8]], _ values: Values) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for worker in 0..<64 {
                group.addTask(executorPreference: FlotillaClient.executor()) {
                    var state = UInt64(worker + 1)
                    for place in stride(from: worker, to: keys.count, by: 64) {
                        try await client.put(keys[place], values.next(&state))
                    }
                }
            }
            try await group.waitForAll()
        }
    }

    private func call(_ client: FlotillaClient, _ number: Int, _ keys: Keys, _ values: Values, _ watch: Watch) async {
        let isWriter = number < writers
        let place = isWriter ? number : number - writers
        let isOwn = keys.other.isEmpty || place * 100 < (isWriter ? writers : readers) * share
        let pool = isOwn ? keys.own : keys.other
        let kind: Kind = isOwn ? (isWriter ? .write : .read) : .other
        var state = UInt64(number + 1) &* 0x9e37_79b9_7f4a_7c15
        while !Task.isCancelled, !watch.isFinished.load(ordering: .relaxed) {
            let key = pool[Self.draw(&state, below: pool.count)]
            let start = ContinuousClock.now
            do throws(ClientError) {
                if isWriter { try await client.put(key, values.next(&state)) } else { _ = try await client.get(key) }
                watch.succeeded(kind, at: kind == .write ? client.group(of: shard) : nil, since: start)
            } catch {
                watch.failed(error.message)
            }
        }
    }
}
