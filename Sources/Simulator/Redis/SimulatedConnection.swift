internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaRESP
internal import Keyspace

/// A Redis client, and the I/O layer of its connection on a node.
final class SimulatedConnection: ConnectionDelegate, @unchecked Sendable {
    enum State { case open, inputClosed, closed }

    private final class UnlimitedBudget: ReplyBudget {
        let (isHalfFull, isFull): (Bool, Bool) = (false, false)
        func add(_ bytes: Int) {}
        func remove(_ bytes: Int) {}
    }

    let number: Int
    let host: SimulatedHost
    let scheduler: CommandScheduler
    var state: State = .open
    /// Bytes that the client has sent and the node has not received.
    var inFlight: [UInt8] = []
    /// The operation that each outstanding reply belongs to. `nil` for replies such as `QUEUED`.
    var outstanding: [Int?] = []
    /// The current command has joined the wait queues.
    var hasWaited: Bool = false
    /// It gets no random commands.
    var isScripted: Bool = false
    /// It sends so many more small commands, each as soon as it has the previous reply.
    var promptCommands: Int = 0
    /// When a scripted client closes its side.
    var closesAt: UInt64?
    private var timerNumber: Int = 0

    init(_ number: Int, _ frontEnd: FrontEnd, isProxy: Bool, isStandalone: Bool, seed: UInt64) {
        (self.number, host) = (number, frontEnd.host)
        var conversation = Conversation(
            id: Int64(number), password: nil, isProxied: isProxy, isStandalone: isStandalone)
        conversation.seed = seed
        scheduler = CommandScheduler(conversation, frontEnd.pipeline, Caller(origin: .unknown))
        scheduler.delegate = self
        scheduler.open(UnlimitedBudget()) { [host] in
            host.emit { world, node in world.after(world.delay(3) - 1, on: node) { try $0.serve(connection: number) } }
        }
    }

    var isStandalone: Bool { scheduler.conversation.database.isStandalone }
    var isReleased: Bool { scheduler.mailbox == nil }

    func close(discardingInput: Bool) {
        state = .closed
        scheduler.close(discardingInput: discardingInput)
        scheduler.drain(mustFreeMemory: false)
    }

    func send(_ words: [String], for operation: Int?) {
        RESPValue.array(words.map { .string($0) }).encode(to: &inFlight, version: 2)
        outstanding.append(operation)
    }

    /// As on a node, looking up a redirect takes time.
    func perform(_ task: NodeTask, number: Int, _ mailbox: Mailbox) -> RESPValue? {
        guard case .refuse(let error, let slot) = task else { return .error("UNSUPPORTED") }
        let reply = RESPValue.refusal(error, slot: slot, other: nil)
        guard error.code.isMisrouted else { return reply }
        host.emit { world, node in
            world.after(world.delay(20), on: node) { _ in mailbox.finish(number, reply, bytes: 0, isLast: false) }
        }
        return nil
    }

    func setTimer(milliseconds: UInt64?, _ fire: @escaping @Sendable () -> Void) {
        timerNumber += 1
        guard let milliseconds else { return }
        if milliseconds > 16 { hasWaited = true }
        host.emit { [self, timer = timerNumber] world, node in
            world.after(milliseconds, on: node) { _ in if timer == self.timerNumber { fire() } }
        }
    }

    func publish(_ commands: [PendingPublication], done: @escaping @Sendable ([RESPValue]) -> Void) {
        done(commands.map { $0.reply ?? .error("UNSUPPORTED") })
    }

    func setSubscribed(_ isSubscribed: Bool, to topic: Topic, _ mailbox: Mailbox) {}
    func stateChanged(commands: Int, onlyLastCommand: Bool) {}
    func audit(_ event: Conversation.AuditEvent) {}
}
