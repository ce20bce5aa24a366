internal import Dispatch
internal import Engines
internal import FlotillaSystem
internal import Glibc
internal import Keyspace

/// Runs what blocks on a thread of its own, off the cooperative pool.
package func offload<Result: Sendable>(_ body: @escaping @Sendable () throws -> Result) async throws -> Result {
    try await withCheckedThrowingContinuation { continuation in
        DispatchQueue.global().async {
            continuation.resume(with: Swift.Result { try body() })
        }
    }
}

/// The same for what reads or writes a whole shard, or more: it takes the processor when those who answer somebody leave it.
func offloadLong<Result: Sendable>(at priority: MovePriority = .low, _ body: @escaping @Sendable () throws -> Result)
    async throws -> Result
{
    // Not one of the queue's threads: without privileges a thread can't be made important again.
    try await HostThread.run(name: "copier") {
        // Of this thread alone, on Linux (setpriority(2), "C library/kernel differences").
        _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, priority.niceness)
        return try body()
    }
}

extension MovePriority {
    /// On a saturated machine, a thread gets a third, two thirds or all of the time that another one gets.
    fileprivate var niceness: Int32 {
        switch self {
        case .low: 5
        case .normal: 2
        case .high: 0
        }
    }
}
