internal import DequeModule
internal import FlotillaRESP

/// The bytes of a Redis connection that are not commands yet. Chunks keep the cost of a large pipeline linear.
package struct CommandInput {
    private static let chunkBytes: Int = 64 << 10
    /// Chunks decoded before other connections get the event loop.
    private static let chunksPerTurn: Int = 4
    /// The length of a run of `GET`s that is decoded at once.
    private static let getsTogether: ClosedRange<Int> = 1...256

    private var decoder: CommandDecoder = CommandDecoder()
    /// Keys of decoded `GET`s. They precede the decoder's remaining input.
    private var gets: ArraySlice<[UInt8]> = []
    /// A command that waits for the fetch of its `CacheMiss`. It precedes all other input.
    var deferred: [[UInt8]]?
    private var backlog: Deque<[UInt8]> = []
    private var chunksLeft: Int = 0
    package private(set) var backlogBytes: Int = 0
    private(set) var receivedBytes: Int = 0

    package var heldBytes: Int {
        let undecoded = backlogBytes + decoder.heldBytes
        guard !gets.isEmpty || deferred != nil else { return undecoded }
        return gets.reduce(undecoded) { $0 + $1.count } + (deferred?.reduce(0) { $0 + $1.count } ?? 0)
    }
    /// `nextCommand` would find no bytes, and release no buffer.
    var isEmpty: Bool { gets.isEmpty && deferred == nil && backlogBytes + decoder.heldBytes == 0 && !hasLargeBuffer }
    private var hasLargeBuffer: Bool { decoder.capacity > CommandDecoder.lineBytesMax }
    var isDecoderFull: Bool { decoder.heldBytes > Self.chunkBytes }
    package var needsAnotherTurn: Bool { chunksLeft == 0 && !backlog.isEmpty }

    package mutating func beginTurn() { chunksLeft = Self.chunksPerTurn }

    package mutating func append(_ bytes: UnsafeRawBufferPointer) {
        receivedBytes += bytes.count
        guard !backlog.isEmpty || isDecoderFull else { return decoder.receive(bytes) }
        backlogBytes += bytes.count
        if backlog.last?.count ?? .max > Self.chunkBytes - bytes.count { backlog.append([]) }
        backlog[backlog.count - 1].append(contentsOf: bytes)
    }

    mutating func nextGet(startsRun: Bool) -> [UInt8]? {
        if gets.isEmpty, startsRun { gets = decoder.nextGets(Self.getsTogether)[...] }
        return gets.popFirst()
    }

    /// The next complete command, if this turn may still decode one.
    mutating func nextCommand(isAuthenticated: Bool) throws(ProtocolError) -> [[UInt8]]? {
        while true {
            if let words = try decoder.next(isKnown: isAuthenticated) { return words }
            guard chunksLeft > 0, let chunk = backlog.popFirst() else { return nil }
            (chunksLeft, backlogBytes) = (chunksLeft - 1, backlogBytes - chunk.count)
            chunk.withUnsafeBytes { decoder.receive($0) }
        }
    }
}
