internal import FlotillaAuth
internal import FlotillaDataModel
internal import Keyspace
internal import Synchronization

/// Puts back the elements of pops whose replies were never written.
///
/// Each write is forwarded in the node's session, so it executes at most once. It gets a new session number only after a
/// refusal, which proves that it was not executed.
package final class Requeuer: Sendable {
    /// Counts writes. One holds up to 1,024 elements of one pop.
    package struct Counts: Sendable {
        package var (requeued, failed): (UInt64, UInt64) = (0, 0)
    }

    private struct Job: Sendable {
        var writes: ArraySlice<Transaction>
        let deadline: UInt64
    }

    private struct State {
        var waiting: [Job] = []
        var bytes: Int = 0
        var counts: Counts = Counts()
    }

    private static let bytesMax: Int = 256 << 20
    private static let timeoutNanoseconds: UInt64 = 3_600 * 1_000_000_000

    /// The node's own rights apply, because the user's may have been revoked since the pop.
    let caller: Caller = Caller(.node, origin: .unknown)
    private let state: Mutex<State> = Mutex(State())

    package var counts: Counts { state.withLock { $0.counts } }

    private static func cost(_ write: Transaction) -> Int { write.payloadBytes + 1_024 }

    /// Executes the writes in order.
    func add(_ writes: [Transaction], _ pipeline: RequestPipeline) {
        let isFull = state.withLock { state in
            exchange(&state.bytes, with: writes.reduce(state.bytes) { $0 + Self.cost($1) }) >= Self.bytesMax
        }
        guard !isFull else {
            for write in writes { finish(write, failure: "too many elements wait to be requeued", pipeline) }
            return
        }
        pipeline.work.begin(.client)
        run(Job(writes: writes[...], deadline: pipeline.host.nanoseconds + Self.timeoutNanoseconds), pipeline)
    }

    func retry(_ pipeline: RequestPipeline) {
        for job in state.withLock({ exchange(&$0.waiting, with: []) }) { run(job, pipeline) }
    }

    private func run(_ job: Job, _ pipeline: RequestPipeline) {
        guard let write = job.writes.first, pipeline.host.nanoseconds < job.deadline else {
            for write in job.writes { finish(write, failure: "their group refused the write for an hour", pipeline) }
            return pipeline.work.end(.client)
        }
        pipeline.execute(CommandBatch(write), for: caller, forwards: true) { [self] result in
            var failure: String?
            switch result {
            case .success(let outcome): if case .error(let text)? = outcome.answers.first?.reply { failure = text }
            case .failure(let error) where [.outcomeUnknown, .invalidArgument, .internal].contains(error.code):
                failure = error.message
            case .failure: return state.withLock { $0.waiting.append(job) }
            }
            finish(write, failure: failure, pipeline)
            run(Job(writes: job.writes.dropFirst(), deadline: job.deadline), pipeline)
        }
    }

    private func finish(_ write: Transaction, failure: String?, _ pipeline: RequestPipeline) {
        state.withLock { state in
            state.bytes -= Self.cost(write)
            if failure == nil { state.counts.requeued += 1 }
        }
        if let failure { reportLoss(from: write.key, because: failure, pipeline) }
    }

    func reportLoss(from key: [UInt8], because reason: String, _ pipeline: RequestPipeline) {
        state.withLock { $0.counts.failed += 1 }
        pipeline.host.reportLoss(from: key, because: reason)
    }
}
