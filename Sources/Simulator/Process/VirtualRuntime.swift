internal import Bytes
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// Runs the tasks of one simulated process on the simulator's thread, in a repeatable order and in virtual time.
///
/// A task never sees the `World`. It emits effects, which the world performs once the task has suspended.
final class VirtualRuntime: Runtime, TaskExecutor, @unchecked Sendable {
    typealias Resume<Value> = (Result<Value, any Error>) -> Void

    let outbox: Outbox
    private let node: Int
    private let life: UInt64
    private var generator: SplitMix64
    private var jobs: [UnownedJob] = []
    private var isScheduled: Bool = false
    private var isKilled: Bool = false
    private var lastID: UInt64 = 0
    /// Each closure cancels an unfinished task.
    private var tasks: [UInt64: () -> Void] = [:]
    /// Each closure fails a suspended call.
    private var suspended: [UInt64: () -> Void] = [:]

    init(node: Int, life: UInt64, seed: UInt64, _ outbox: Outbox) {
        (self.node, self.life, generator, self.outbox) = (node, life, SplitMix64(seed: seed), outbox)
    }

    var now: Milliseconds { outbox.now }
    var wallTime: Milliseconds { UInt64(World.epoch) + now }

    func random() -> UInt64 { max(1, generator.next()) }

    /// Whether to inject a fault.
    func fails(percent: UInt64) -> Bool { !outbox.isCalm && random() % 100 < percent }

    func emit(_ effect: @escaping (inout World, _ node: Int) throws -> Void) {
        if !isKilled { outbox.effects.append((node, life, { [node] in try effect(&$0, node) })) }
    }

    func count(_ counter: WritableKeyPath<World.Report, Int>) {
        emit { world, _ in world.report[keyPath: counter] += 1 }
    }

    // MARK: - Tasks

    func enqueue(_ job: consuming ExecutorJob) {
        jobs.append(UnownedJob(job))
        if !exchange(&isScheduled, with: true) { emit { _, _ in self.runJobs() } }
    }

    private func runJobs() {
        while !jobs.isEmpty {
            for job in exchange(&jobs, with: []) { job.runSynchronously(on: asUnownedTaskExecutor()) }
        }
        isScheduled = false
    }

    @discardableResult
    func spawn<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) -> Task<Value, any Error> {
        lastID += 1
        let task = Task(executorPreference: self) { [self, id = lastID] in
            defer { tasks[id] = nil }
            guard !isKilled else { throw CancellationError() }
            return try await body()
        }
        tasks[lastID] = task.cancel
        return task
    }

    /// Unwinds all tasks to free their memory. They reach neither the disk nor the network any more.
    func kill() {
        isKilled = true
        for cancel in tasks.values { cancel() }
        for fail in exchange(&suspended, with: [:]).values { fail() }
        runJobs()
        if !tasks.isEmpty { invariantFailure("\(tasks.count) tasks outlive their process") }
    }

    // MARK: - Waiting

    /// Suspends the task until the world calls `resume`.
    func suspend<Value: Sendable>(
        isCancellable: Bool = true, _ start: @escaping (inout World, Int, @escaping Resume<Value>) throws -> Void
    ) async throws -> Value {
        if isKilled || isCancellable && Task.isCancelled { throw CancellationError() }
        lastID += 1
        let id = lastID
        let value: Value = try await withTaskCancellationHandler {
            try await withUnsafeThrowingContinuation { continuation in
                suspended[id] = { continuation.resume(throwing: CancellationError()) }
                emit { [self] world, node in
                    try start(&world, node) { [self] in
                        if suspended.removeValue(forKey: id) != nil { continuation.resume(with: $0) }
                    }
                }
            }
        } onCancel: {
            if isCancellable { suspended.removeValue(forKey: id)?() }
        }
        if isKilled { throw CancellationError() }
        return value
    }

    func sleep(for duration: Duration) async throws {
        let milliseconds = UInt64(min(max(1, duration / .milliseconds(1)), 1e12))
        try await suspend { (world, node, resume: @escaping Resume<Void>) in
            world.after(milliseconds, on: node) { _ in resume(.success(())) }
        }
    }

    func tick(_ interval: Milliseconds) async -> Bool { (try? await sleep(for: .milliseconds(interval))) != nil }

    func offload<Value: Sendable>(at priority: MovePriority?, _ body: @escaping @Sendable () throws -> Value)
        async throws -> Value
    {
        try await suspend(isCancellable: false) { (world, node, resume: @escaping Resume<Void>) in
            let isLate = world.knobs.hasLaggards && !world.isCalm && world.chance(3)
            world.after(world.delay(isLate ? 400 : world.network.diskDelayMax), on: node) { _ in resume(.success(())) }
        }
        return try body()
    }

    func failpoint(_ name: String) async {}
}
