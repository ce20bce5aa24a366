internal import Bytes
package import Client
internal import FlotillaClientCore
package import FlotillaDataModel
internal import Keyspace
internal import Synchronization

/// The writer of `kv import` and of restores into a running cluster.
extension FlotillaClient {
    /// Executes independent transactions, each at most once and in no particular order. It packs them into command
    /// batches where it can.
    ///
    /// It starts no request after the first error. A transaction without an outcome may then have been executed.
    package func execute(each transactions: [Transaction]) async -> (outcomes: [CommandOutcome?], error: ClientError?) {
        let execution = BulkExecution(transactions, client: self)
        await execution.run()
        return execution.result
    }
}

private final class BulkExecution: Sendable {
    private struct State {
        var outcomes: [CommandOutcome?]
        var error: ClientError?
        /// The transactions that get a request of their own, after the batches.
        var singles: [Int] = []
    }

    private static let batchesPerGroupMax: Int = 8
    private static let singlesMax: Int = 256

    private let transactions: [Transaction]
    private let client: FlotillaClient
    private let state: Mutex<State>

    init(_ transactions: [Transaction], client: FlotillaClient) {
        (self.transactions, self.client) = (transactions, client)
        state = Mutex(State(outcomes: Array(repeating: nil, count: transactions.count)))
    }

    var result: (outcomes: [CommandOutcome?], error: ClientError?) { state.withLock { ($0.outcomes, $0.error) } }

    func run() async {
        let routes: FlotillaClientCore.RoutingTable
        do { routes = try await client.loadedRoutes() } catch { return state.withLock { $0.error = error } }
        let plan = BatchPlan(transactions, shardCount: routes.map?.shardCount, owner: routes.group(of:))
        state.withLock { $0.singles = plan.singles }
        await perform(plan.batchesByGroup, concurrency: Self.batchesPerGroupMax, executeBatch)
        await perform([state.withLock { $0.singles }], concurrency: Self.singlesMax, executeSingle)
    }

    /// - Parameter concurrency: for each list.
    private func perform<Work: Sendable>(
        _ lists: [[Work]], concurrency: Int, _ body: @escaping @Sendable (Work) async throws(ClientError) -> Void
    ) async {
        await withDiscardingTaskGroup { tasks in
            let executor = FlotillaClient.executor()
            for list in lists {
                for lane in list.indices.prefix(concurrency) {
                    tasks.addTask(executorPreference: executor) { [self] in
                        for index in stride(from: lane, to: list.count, by: concurrency) {
                            guard state.withLock({ $0.error == nil }) else { return }
                            do throws(ClientError) { try await body(list[index]) } catch {
                                state.withLock { $0.error = $0.error ?? error }
                            }
                        }
                    }
                }
            }
        }
    }

    /// A server executes a prefix, so the rest is sent again.
    @Sendable private func executeBatch(_ indices: [Int]) async throws(ClientError) {
        var rest = indices[...]
        while let first = rest.first {
            let batch = CommandBatch(transactions[first], rest: rest.dropFirst().map { transactions[$0] })
            let outcome: CommandOutcome
            do throws(ClientError) { outcome = try await client.execute(batch) } catch {
                // Release 0.1.0 knows no batches. If a transaction is at fault, its own request fails too.
                guard error.code == .invalidArgument else { throw error }
                break
            }
            guard outcome.answers.count >= batch.first.commands.count else { throw FlotillaClient.confused }
            let executed = batch.executedCount(results: outcome.answers.count)
            record(outcome, of: rest.prefix(executed))
            rest = rest.dropFirst(executed)
            // Before cluster version 3, a server always executes only one. Concurrent requests are faster then.
            if executed == 1 { break }
        }
        state.withLock { $0.singles += rest }
    }

    private func record(_ outcome: CommandOutcome, of indices: ArraySlice<Int>) {
        state.withLock { state in
            var answers = outcome.answers[...]
            for index in indices {
                let own = answers.prefix(transactions[index].commands.count)
                state.outcomes[index] = CommandOutcome(Array(own), time: outcome.time)
                answers = answers[own.endIndex...]
            }
        }
    }

    /// Prefers the released request types, which every cluster version serves.
    @Sendable private func executeSingle(_ index: Int) async throws(ClientError) {
        let transaction = transactions[index]
        let outcome: CommandOutcome
        if transaction.isBatchable, transaction.commands.count == 1, let value = transaction.commands[0].blindWrite {
            try await client.put(transaction.key, value)
            outcome = CommandOutcome([.done(true)], time: 0)
        } else if let released = KvTransaction(transaction) {
            outcome = try await client.transactOnAnyType(released)
        } else {
            outcome = try await client.execute(transaction)
        }
        state.withLock { $0.outcomes[index] = outcome }
    }
}
