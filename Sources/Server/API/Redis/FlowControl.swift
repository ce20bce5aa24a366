internal import FlotillaListeners
internal import FlotillaPipeline
internal import FlotillaRESP
internal import NIOCore

/// Bounds the memory of one Redis connection.
///
/// Most clients write a whole pipeline before they read, so backpressure alone would deadlock with them. Input is buffered
/// instead, within the memory budget. A client that keeps reading replies is only slowed down.
final class FlowControl {
    /// A connection holds this much without being charged.
    static let freeBytes: Int = 64 << 10
    /// Input that is accepted ahead of execution while memory is plentiful.
    private static let readAheadBytes: Int = 16 << 20
    /// A client that accepts no reply for this long is assumed to be still writing.
    private static let blockedAfter: TimeAmount = .milliseconds(100)
    /// How long a client that exceeded the budget has to read its error. Its input is discarded meanwhile.
    private static let lingerTime: TimeAmount = .seconds(5)
    /// A charged client that makes no progress for this long is disconnected.
    private static let stallMax: TimeAmount = .seconds(30)

    /// Continues the connection's work after a timer.
    var resume: (() -> Void)?
    private let channel: any Channel
    private let scheduler: CommandScheduler
    private let memory: MemoryLedger
    private let holder: MemoryAccount.Holder
    private var progress: ClientProgress = ClientProgress()
    private var (chargedBytes, writtenBytes, unflushedBytes): (Int, Int, Int) = (0, 0, 0)
    private var (isReading, isProbing, isYielding): (Bool, Bool, Bool) = (true, false, false)
    /// The reply bytes that the client had accepted when the last completed probe began.
    private var blockedAtBytes: Int?
    private var stallTimer: Scheduled<Void>?

    init(_ channel: any Channel, _ scheduler: CommandScheduler, _ memory: MemoryLedger, _ holder: MemoryAccount.Holder)
    {
        (self.channel, self.scheduler, self.memory, self.holder) = (channel, scheduler, memory, holder)
    }

    var acceptsCommands: Bool { !scheduler.isFull && channel.isWritable }

    var activity: RedisClients.Activity {
        RedisClients.Activity(
            isBlocked: scheduler.isWaitingForElement, isReading: isReading, inputBytes: scheduler.input.heldBytes,
            outputBytes: unflushedBytes)
    }

    func buffer(_ bytes: UnsafeRawBufferPointer) {
        progress.receivedBytes += bytes.count
        scheduler.input.append(bytes)
        // The commands must leave space for their replies.
        guard case let held = scheduler.heldBytes, held > Self.freeBytes,
            held > memory.holderBytesMax - ReplyQueue.bytesMax || memory.refuses(holder)
        else { return }
        scheduler.end(with: .error("OOM the client memory budget is exhausted; retry later or send a smaller pipeline"))
        channel.eventLoop.scheduleTask(in: Self.lingerTime) { [channel] in channel.close(promise: nil) }
    }

    /// Returns the unflushed bytes.
    func beginWrite(_ count: Int) -> Int {
        (writtenBytes, unflushedBytes) = (writtenBytes + count, unflushedBytes + count)
        return unflushedBytes
    }

    func endWrite(_ count: Int) {
        unflushedBytes -= count
        progress.takenWrites += 1
        closeIfFinished()
    }

    func closeIfFinished() {
        guard scheduler.isFinished, unflushedBytes == 0, channel.isActive else { return }
        guard scheduler.isStopping else { return channel.close(promise: nil) }
        guard channel.hasUnacknowledgedBytes else {
            // With unread input, a close alone would send a reset in place of the end of the stream.
            channel.close(mode: .output, promise: nil)
            return channel.close(promise: nil)
        }
        if !exchange(&isProbing, with: true) { resume(after: .milliseconds(5)) { self.isProbing = false } }
    }

    /// Polls until the client has acknowledged all output, or has reset the connection.
    func awaitProbe(after delay: TimeAmount) {
        resume(after: delay) { [self] in
            guard channel.isActive else { return }
            guard channel.hasUnacknowledgedBytes || channel.isReset else { return scheduler.endProbe() }
            awaitProbe(after: min(delay * 2, .milliseconds(50)))
        }
    }

    /// Call it at the end of each turn.
    func update() {
        charge()
        scheduleNextTurn()
        let reads = scheduler.isEnding || acceptsCommands && !scheduler.isBackedUp || readsAhead()
        scheduler.noteReading(reads)
        if exchange(&isReading, with: reads) != reads { try? channel.syncOptions?.setOption(.autoRead, value: reads) }
        watchForStall()
    }

    func stop() {
        resume = nil
        stallTimer.take()?.cancel()
    }

    func drain() {
        scheduler.drain(mustFreeMemory: memory.isFull(for: holder))
        charge()
        scheduleNextTurn()
    }

    private func scheduleNextTurn() {
        guard scheduler.input.needsAnotherTurn, !exchange(&isYielding, with: true) else { return }
        // A task without a delay could run before the event loop polls its sockets.
        resume(after: .microseconds(50)) { self.isYielding = false }
    }

    private func charge() {
        // The connection limit no longer counts a closed connection, so the budget does.
        let held = scheduler.isDraining ? max(scheduler.heldBytes, Self.freeBytes) : scheduler.heldBytes
        let old = exchange(&chargedBytes, with: held < Self.freeBytes ? 0 : held)
        if chargedBytes > old { memory.charge(chargedBytes - old, for: holder) }
        if chargedBytes < old { memory.give(old - chargedBytes, from: holder) }
    }

    /// Whether to read although no further command can start now.
    private func readsAhead() -> Bool {
        guard scheduler.conversation.isKnown else { return false }
        // Unread input would hide that a blocked client has closed its connection.
        if scheduler.isWaitingForElement { return true }
        if scheduler.input.backlogBytes < Self.readAheadBytes, !memory.isHalfFull { return true }
        guard !channel.isWritable else { return false }
        let taken = measure().takenBytes
        if taken != blockedAtBytes, !exchange(&isProbing, with: true) {
            resume(after: Self.blockedAfter) { (self.isProbing, self.blockedAtBytes) = (false, taken) }
        }
        return taken == blockedAtBytes
    }

    private func resume(after delay: TimeAmount, _ prepare: @escaping () -> Void) {
        channel.eventLoop.assumeIsolated().scheduleTask(in: delay) {
            prepare()
            if self.scheduler.isDraining { self.drain() } else { self.resume?() }
        }
    }

    private func watchForStall() {
        guard chargedBytes > 0 || unflushedBytes > Self.freeBytes, stallTimer == nil, channel.isActive else { return }
        let before = measure()
        stallTimer = channel.eventLoop.assumeIsolated().scheduleTask(in: Self.stallMax) { [self] in
            stallTimer = nil
            if measure().standsStill(since: before) { channel.close(promise: nil) } else { watchForStall() }
        }
    }

    private func measure() -> ClientProgress {
        var current = progress
        current.takenBytes = writtenBytes - ((try? channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0)
        (current.isOwed, current.isHalfSent) = (unflushedBytes > 0, unflushedBytes == 0 && scheduler.awaitsInput)
        return current
    }
}
