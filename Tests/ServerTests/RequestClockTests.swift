import FlotillaListeners
import NIOCore
import NIOEmbedded
import NIOHTTP1
import Testing

/// How long an HTTP connection may be there without a use.
@Suite struct RequestClockTests {
    private struct Connection {
        let channel: EmbeddedChannel

        init() throws {
            channel = EmbeddedChannel(handler: RequestClock(gate: ConnectionGate(countMax: 9), idleMax: .seconds(75)))
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        }

        func asks(_ parts: HTTPServerRequestPart...) throws { for part in parts { _ = try channel.writeInbound(part) } }

        func answers(isLast: Bool) throws {
            let headers: HTTPHeaders = isLast ? ["Connection": "close"] : [:]
            try channel.writeOutbound(
                HTTPServerResponsePart.head(HTTPResponseHead(version: .http1_1, status: .ok, headers: headers)))
            try channel.writeOutbound(HTTPServerResponsePart.end(nil))
        }

        /// Whether it is open after so many more seconds.
        func lasts(_ seconds: Int64) -> Bool {
            channel.embeddedEventLoop.advanceTime(by: .seconds(seconds))
            return channel.isActive
        }
    }

    private static let head = HTTPServerRequestPart.head(HTTPRequestHead(version: .http1_1, method: .GET, uri: "/"))
    private static let body = HTTPServerRequestPart.body(ByteBuffer(string: "x"))

    @Test func whoAsksNothingOrHalfOfItHasTenSeconds() throws {
        let silent = try Connection()
        #expect(silent.lasts(9) && !silent.lasts(2))
        let slow = try Connection()
        try slow.asks(Self.head, Self.body)
        #expect(slow.lasts(9))
        try slow.asks(Self.body)
        #expect(!slow.lasts(2))
    }

    @Test func anAnswerMayTakeLongAndTheNextRequestToo() throws {
        let connection = try Connection()
        try connection.asks(Self.head, .end(nil))
        #expect(connection.lasts(1_000))
        try connection.answers(isLast: false)
        #expect(connection.lasts(74))
        try connection.asks(Self.head, .end(nil))
        try connection.answers(isLast: false)
        #expect(connection.lasts(74) && !connection.lasts(2))
    }

    /// Nobody will answer it.
    @Test func whatFollowsTheLastAnswerKeepsNoConnectionOpen() throws {
        let connection = try Connection()
        // Refused before it was there as a whole.
        try connection.asks(Self.head, Self.body)
        try connection.answers(isLast: true)
        try connection.asks(.end(nil), Self.head, .end(nil))
        #expect(!connection.lasts(76))
    }

    @Test func whatCameBeforeTheLastAnswerDoesNotEither() throws {
        let connection = try Connection()
        try connection.asks(Self.head, .end(nil), Self.head, .end(nil))
        try connection.answers(isLast: true)
        #expect(!connection.lasts(76))
    }
}
