import FlotillaPipeline
import FlotillaRESP
import FlotillaSimulator
import Keyspace

/// A Redis connection to a `TestNode`.
final class TestConnection: ConnectionDelegate, ReplyBudget, @unchecked Sendable {
    let scheduler: CommandScheduler
    /// An error in full, and other replies flattened.
    var replies: [String] = []
    var timer: (milliseconds: UInt64, fire: () -> Void)?
    var (isHalfFull, isFull, chargedBytes) = (false, false, 0)
    var resetsOnProbe = false
    var (isWritable, isReading) = (true, true)
    /// The payloads of each batch.
    var published: [[String]] = []
    var publications: Int { published.joined().count }
    var fetched: [CacheMiss] = []
    private let node: TestNode
    private var isOpen = true

    init(_ node: TestNode, isProxy: Bool = false, id: Int64 = 1) {
        self.node = node
        var conversation = Conversation(id: id, password: nil, isProxied: isProxy)
        conversation.seed = UInt64(id) << 32
        scheduler = CommandScheduler(conversation, node.pipeline, Caller(origin: .unknown))
        scheduler.delegate = self
        scheduler.open(self) { node.tasks.append { self.work() } }
    }

    /// Sends one packet. `|` separates commands.
    func send(_ pipeline: String) {
        var packet: [UInt8] = []
        for command in pipeline.split(separator: "|") {
            RESPValue.array(command.split(separator: " ").map { .string(String($0)) }).encode(to: &packet, version: 2)
        }
        packet.withUnsafeBytes { scheduler.input.append($0) }
        work()
    }

    /// Returns the replies since the last call.
    @discardableResult func run(_ pipeline: String = "") throws -> [String] {
        send(pipeline)
        try node.settle()
        return exchange(&replies, with: [])
    }

    /// Sends a blocking command, and ends the pauses in which it yields to other clients.
    func block(_ command: String) throws {
        replies += try run(command)
        for _ in 0..<5 where timer?.milliseconds ?? .max <= 16 {
            timer.take()?.fire()
            try node.settle()
        }
    }

    func close(discardingInput: Bool = false, after milliseconds: UInt64 = 100) {
        isOpen = false
        if !discardingInput { scheduler.closeInput(silentMilliseconds: milliseconds) }
        scheduler.close(discardingInput: discardingInput)
        work()
    }

    private func work() {
        guard isOpen else { return scheduler.drain(mustFreeMemory: isFull) }
        _ = scheduler.receive()
        scheduler.input.beginTurn()
        if isWritable { scheduler.startCommands() }
        while let pending = scheduler.nextReply(isWritable: isWritable), let reply = pending.reply {
            remove(pending.bytes)
            if pending.isMuted { continue }
            if case .error(let text) = reply {
                replies.append(text)
            } else {
                replies.append(reply.flattened.joined(separator: " "))
            }
        }
        if scheduler.beginProbe() != nil {
            node.tasks.append { [self] in
                if resetsOnProbe { return close() }
                scheduler.endProbe()
                work()
            }
        }
        scheduler.noteReading(isReading)
        if isWritable { scheduler.startRound() }
    }

    func perform(_ task: NodeTask, number: Int, _ mailbox: Mailbox) -> RESPValue? {
        if case .query(.fetch(let miss)) = task {
            fetched.append(miss)
            node.tasks.append { mailbox.finish(number, .ok, bytes: 0, isLast: false) }
            return nil
        }
        guard case .refuse(let error, _) = task else { return .ok }
        return .error(error.code == .failedPrecondition ? error.message : "\(error.code)")
    }

    func publish(_ commands: [PendingPublication], done: @escaping @Sendable ([RESPValue]) -> Void) {
        published.append(commands.flatMap(\.messages).map { String(decoding: $0.payload, as: UTF8.self) })
        node.tasks.append { done(commands.map { $0.reply ?? .integer(0) }) }
    }

    func setTimer(milliseconds: UInt64?, _ fire: @escaping @Sendable () -> Void) {
        timer = milliseconds.map { ($0, fire) }
    }
    func setSubscribed(_ isSubscribed: Bool, to topic: Topic, _ mailbox: Mailbox) {}
    func stateChanged(commands: Int, onlyLastCommand: Bool) {}
    func audit(_ event: Conversation.AuditEvent) {}
    func add(_ bytes: Int) { chargedBytes += bytes }
    func remove(_ bytes: Int) { chargedBytes -= bytes }
}
