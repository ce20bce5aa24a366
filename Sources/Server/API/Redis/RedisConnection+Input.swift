internal import FlotillaAdmission
internal import FlotillaRESP
internal import NIOCore

/// Flow control. Most clients write a whole pipeline before they read, so backpressure alone would deadlock with them.
/// Input is buffered instead, within the memory budget. A client that keeps reading replies is only slowed down.
extension RedisConnection {
    /// Input that is accepted ahead of execution while memory is plentiful.
    private static let readAheadBytes: Int = 16 << 20
    /// A client that accepts no reply for this long is assumed to be still writing.
    private static let blockedAfter: TimeAmount = .milliseconds(100)
    /// How long a client that exceeded the budget has to read its error. Its input is discarded meanwhile.
    private static let lingerTime: TimeAmount = .seconds(5)
    /// Backlog chunks decoded before other connections get the event loop.
    static let chunksPerTurn: Int = 4

    func buffer(_ bytes: UnsafeRawBufferPointer, _ context: ChannelHandlerContext) {
        if backlog.isEmpty, decoder.heldBytes <= Self.freeBytes {
            decoder.receive(bytes)
        } else {
            backlog.append(bytes)
        }
        let held: Int = heldBytes
        // The commands must leave space for their replies.
        guard held > Self.freeBytes,
            held > desk.memory.holderBytesMax - Self.answerBytesMax || desk.memory.refuses(holder)
        else { return }
        add(.error("OOM the client memory budget is exhausted; retry later or send a smaller pipeline"))
        (isEnding, backlog, decoder) = (true, PipelineBacklog(), CommandDecoder())
        context.eventLoop.scheduleTask(in: Self.lingerTime) { [channel = context.channel] in channel.close(promise: nil)
        }
    }

    /// The next complete command, if this turn of the event loop may still decode one.
    func decodeCommand() throws(ProtocolError) -> [[UInt8]]? {
        while true {
            if let words = try decoder.next(isKnown: conversation.isKnown) { return words }
            guard chunksLeft > 0, let chunk = backlog.popChunk() else { return nil }
            chunksLeft -= 1
            chunk.withUnsafeBytes { decoder.receive($0) }
        }
    }

    /// Whether to read although no further command can start now.
    func readsAhead(_ context: ChannelHandlerContext) -> Bool {
        guard conversation.isKnown else { return false }
        if backlog.byteCount < Self.readAheadBytes, !desk.memory.isHalfFull { return true }
        guard !context.channel.isWritable else { return false }
        let taken: Int = look(context).takenBytes
        if taken == blockedAtBytes { return true }
        if !isProbing {
            isProbing = true
            resume(after: Self.blockedAfter, context) { ($0.isProbing, $0.blockedAtBytes) = (false, taken) }
        }
        return false
    }

    func continueBacklog(_ context: ChannelHandlerContext) {
        guard chunksLeft == 0, !backlog.isEmpty, !isYielding else { return }
        isYielding = true
        // A task without a delay could run before the event loop polls its sockets.
        resume(after: .microseconds(50), context) { $0.isYielding = false }
    }

    private func resume(
        after delay: TimeAmount, _ context: ChannelHandlerContext, _ update: @escaping (RedisConnection) -> Void
    ) {
        context.eventLoop.assumeIsolated().scheduleTask(in: delay) {
            update(self)
            if self.isOpen { self.work(context) }
        }
    }
}
