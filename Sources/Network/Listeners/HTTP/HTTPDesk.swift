internal import FlotillaTLS
internal import Keyspace
internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

/// Answers the requests of one listener, on each connection one after the other.
struct HTTPDesk: Sendable {
    typealias Connection = NIOAsyncChannel<HTTPServerRequestPart, HTTPServerResponsePart>
    private typealias Requests = NIOAsyncChannelInboundStream<HTTPServerRequestPart>.AsyncIterator
    private typealias Answers = NIOAsyncChannelOutboundWriter<HTTPServerResponsePart>

    /// Who takes nothing of an answer for so long is gone.
    private static let stallMax: Duration = .seconds(30)
    private static let pieceBytes = 256 << 10
    /// A longer answer ends with a write of its own, which waits until most of it has left.
    private static let promptBytes = 32 << 10
    /// A shorter answer costs less than to count it; whether a node is healthy must always be said.
    private static let countedBytesMin = 16 << 10

    /// Beside the numbers of a gRPC port's connections, which count up from 1.
    private static let holders: MemoryAccount.Holder = 1 << 63

    let gate: ConnectionGate
    let memory: MemoryLedger?
    let refuse: @Sendable (_ status: Int, _ reason: String) -> HTTPAnswer
    let handler: HTTPListener.Handler

    /// Closes a connection that holds what others need.
    static func showOut(_ holder: MemoryAccount.Holder, through gate: ConnectionGate) {
        if holder & holders != 0 { gate.showOut(holder & ~holders) }
    }

    /// Returns when the connection has ended. What goes wrong with it ends it; nobody else has to know.
    func serve(_ connection: Connection) async {
        try? await connection.executeThenClose { requests, answers in
            var requests = requests.makeAsyncIterator()
            do {
                while case .head(let head)? = try await requests.next() {
                    guard try await take(head, &requests, answers, connection.channel) else { break }
                }
            } catch is HTTPParserError {
                try await send(
                    refuse(400, "malformed HTTP request"), to: nil, isLast: true, answers, connection.channel)
            }
            // Who is still sending would lose the answer if his side were closed now. The clock ends that.
            answers.finish()
            try await connection.channel.closeFuture.get()
        }
    }

    /// - Returns: whether another request may follow.
    private func take(
        _ head: HTTPRequestHead, _ requests: inout Requests, _ answers: Answers, _ channel: any Channel
    ) async throws -> Bool {
        var body: [UInt8] = []
        while case .body(let piece)? = try await requests.next() {
            guard body.count + piece.readableBytes <= HTTPListener.bodyBytesMax else {
                // At once: he may have very much to say.
                let reason = "a body has at most \(HTTPListener.bodyBytesMax) bytes"
                try await send(refuse(413, reason), to: head, isLast: true, answers, channel)
                return false
            }
            body += piece.readableBytesView
        }
        // The codec reads nothing more after a wish for another protocol.
        let isLast = !head.isKeepAlive || head.headers.contains(name: "upgrade") || head.method == .CONNECT
        try await send(await answer(head, body, channel), to: head, isLast: isLast, answers, channel)
        return !isLast
    }

    private func answer(_ head: HTTPRequestHead, _ body: [UInt8], _ channel: any Channel) async -> HTTPAnswer {
        guard head.headers["host"].count <= 1 else { return refuse(400, "the request names more than one host") }
        var headers: [String: String] = [:]
        for (name, value) in head.headers { headers[name.lowercased()] = value }
        let method = head.method == .HEAD ? "GET" : head.method.rawValue
        guard var question = HTTPQuestion(method: method, target: head.uri, headers: headers, body: body) else {
            return refuse(400, "the URL can't be decoded")
        }
        question.identity = (try? await channel.eventLoop.submit { channel.connectionIdentity }.get()) ?? .anonymous
        question.remoteHost = channel.remoteAddress?.ipAddress ?? ""
        return await handler(question)
    }

    /// - Parameters:
    ///   - request: `nil`: it could not be read.
    ///   - isLast: no other one will be answered.
    private func send(
        _ answer: HTTPAnswer, to request: HTTPRequestHead?, isLast: Bool, _ answers: Answers, _ channel: any Channel
    ) async throws {
        var answer = answer
        var lease: MemoryLease?
        if let memory, case .bytes(let bytes) = answer.body, bytes.count >= Self.countedBytesMin {
            let holder = Self.holders | (gate.number(of: channel) ?? 0)
            if memory.isFull(for: holder) {
                answer = refuse(503, "the memory budget is exhausted; retry later")
            } else {
                memory.charge(bytes.count, for: holder)
                lease = MemoryLease(of: memory, holder: holder, bytes: bytes.count)
            }
        }
        defer { withExtendedLifetime(lease) {} }
        let watch = WriteWatch(limit: Self.stallMax) { channel.close(promise: nil) }
        defer { watch.end() }
        try await write(answer, to: request, isLast: isLast, answers, watch)
    }

    private func write(
        _ answer: HTTPAnswer, to request: HTTPRequestHead?, isLast: Bool, _ answers: Answers, _ watch: WriteWatch
    ) async throws {
        var head = HTTPResponseHead(
            version: request?.version ?? .http1_1, status: HTTPResponseStatus(statusCode: answer.status),
            headers: HTTPHeaders(answer.headers.map { ($0.name, $0.value) }))
        let isHeadOnly = request?.method == .HEAD
        switch answer.body {
        case .bytes(let bytes): head.headers.replaceOrAdd(name: "Content-Length", value: "\(bytes.count)")
        // Without a length the end of the body would be written, which has none.
        case .pieces where isHeadOnly: head.headers.replaceOrAdd(name: "Content-Length", value: "0")
        case .pieces: break
        }
        if isLast {
            head.headers.replaceOrAdd(name: "Connection", value: "close")
        } else if head.version == .http1_0 {
            head.headers.replaceOrAdd(name: "Connection", value: "keep-alive")
        }
        func write(_ parts: HTTPServerResponsePart...) async throws {
            watch.begin()
            try await answers.write(contentsOf: parts)
            watch.pause()
        }
        switch answer.body {
        case _ where isHeadOnly: try await write(.head(head), .end(nil))
        case .bytes(let bytes) where bytes.count <= Self.promptBytes:
            try await write(.head(head), .body(.byteBuffer(ByteBuffer(bytes: bytes))), .end(nil))
        case .bytes(let bytes):
            try await write(.head(head))
            for start in stride(from: 0, to: bytes.count, by: Self.pieceBytes) {
                let piece = bytes[start..<min(start + Self.pieceBytes, bytes.count)]
                try await write(.body(.byteBuffer(ByteBuffer(bytes: piece))))
            }
            try await write(.end(nil))
        case .pieces(let pieces):
            try await write(.head(head))
            for await piece in pieces { try await write(.body(.byteBuffer(ByteBuffer(bytes: piece)))) }
            try await write(.end(nil))
        }
    }
}

/// Ends a connection whose other side has taken nothing for too long: a write waits for it without an end.
private final class WriteWatch: Sendable {
    private struct State {
        var since: ContinuousClock.Instant?
        var task: Task<Void, Never>?
    }

    private let limit: Duration
    private let close: @Sendable () -> Void
    private let state = Mutex(State())

    init(limit: Duration, close: @escaping @Sendable () -> Void) {
        self.limit = limit
        self.close = close
    }

    func begin() {
        state.withLock { state in
            state.since = .now
            guard state.task == nil else { return }
            state.task = Task { [weak self] in
                while !Task.isCancelled, let self {
                    try? await Task.sleep(for: self.limit / 4)
                    self.look()
                }
            }
        }
    }

    func pause() { state.withLock { $0.since = nil } }

    func end() { state.withLock { $0.task }?.cancel() }

    private func look() {
        let isStalled = state.withLock { state in state.since.map { ContinuousClock.now - $0 > limit } ?? false }
        if isStalled { close() }
    }
}
