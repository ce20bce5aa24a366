internal import FlotillaDataModel
internal import FlotillaRESP
internal import Keyspace
internal import RaftHost

/// One blocking command. It repeats a non-blocking attempt whenever `WaitCoordinator` wakes it.
///
/// Neither the timeout nor cancellation interrupts an attempt, because it may already have removed an element.
struct BlockingCall: Sendable {
    /// The pauses in which a new client lets those that are already blocked go first.
    private static let yieldMilliseconds: [Int] = [1, 2, 4, 8, 16]
    /// About 30 years. Longer timers would overflow.
    private static let timeoutMax: UInt64 = 1 << 40

    private var command: TypedCommand
    private let client: BlockedClient
    private let timeout: UInt64
    private let reading: Conversation.Reading
    private let desk: RedisDesk
    private let caller: Caller
    private let start: UInt64

    /// Returns `nil` unless the transaction is one blocking command.
    init?(_ transaction: Transaction, _ reading: Conversation.Reading, _ desk: RedisDesk, _ caller: Caller) {
        guard transaction.commands.count == 1, let command = transaction.commands[0] as? TypedCommand,
            let blocking = command.blocking
        else { return nil }
        (self.command, self.reading, self.desk, self.caller) = (command, reading, desk, caller)
        client = BlockedClient(
            id: .random(in: .min ... .max), keys: blocking.keys,
            queue: blocking.consumes ? command.consumerGroup ?? [] : nil)
        (timeout, start) = (min(blocking.timeoutMilliseconds, Self.timeoutMax), HostClock.monotonic())
    }

    /// Returns the reply, and whether the connection closes after it.
    mutating func run() async -> (RESPValue, isLast: Bool) {
        for pause in Self.yieldMilliseconds where desk.waits.hasClients(aheadOf: client) {
            do { try await Task.sleep(for: .milliseconds(pause)) } catch { return (.nullArray, true) }
        }
        let (group, slot): (LocalGroup, Int) = (desk.group, Slot.of(command.key))
        // In cluster mode, only the first attempt is redirected.
        let isOwner: Bool = group.isLeader && group.owner(of: group.shard(of: Transaction([command]))) == group.gid
        do throws(KvError) {
            if let reply = try await attempt(forwards: desk.isProxy || isOwner) { return (reply, false) }
            if let reply = try await wait() { return (reply, false) }
            return (.nullArray, Task.isCancelled)
        } catch {
            let reply: RESPValue = await desk.findRefusal(error, slot: slot)
            return (reply, error.code == .outcomeUnknown)
        }
    }

    /// Returns `nil` if the command has to wait. A forwarded attempt has a session, so it survives a lost response.
    private mutating func attempt(forwards: Bool) async throws(KvError) -> RESPValue? {
        let batch: CommandBatch = CommandBatch(Transaction([command]))
        let outcome: KvOutcome = try await desk.pipeline.perform(.execute(batch), for: caller, forwards: forwards)
            .outcome.get()
        guard let next = outcome.answers.first.flatMap(command.retry) else { return reading(outcome) }
        command = next
        return nil
    }

    private mutating func wait() async throws(KvError) -> RESPValue? {
        let (wakeups, signal): (AsyncStream<Void>, AsyncStream<Void>.Continuation) = AsyncStream.makeStream(
            bufferingPolicy: .bufferingNewest(1))
        let timer: Task<Void, Never>? = timeout == 0 ? nil : Alarm.ring(at: start + timeout + 1) { signal.finish() }
        desk.waits.begin(client, since: start) { signal.yield() }
        defer {
            timer?.cancel()
            desk.waits.end(client.id)
        }
        for await _ in wakeups where !Task.isCancelled {
            do throws(KvError) {
                if let reply = try await attempt(forwards: desk.group.map != nil) { return reply }
            } catch {
                guard error.code.isTransient else { throw error }
                desk.waits.wakeAgain(client.id)
            }
        }
        return nil
    }
}
