/// How far a Redis client has come with what it holds here, by which one that stands still is known. Pure.
package struct ClientProgress: Sendable {
    /// Less than this between two looks is nothing.
    private static let bytesMin = 16 << 10

    /// Since the connection began.
    package var receivedBytes = 0
    /// Of answers, by the system; of a long one also its beginning.
    package var takenBytes = 0
    /// Writes that the system has taken whole.
    package var takenWrites = 0
    /// Answers wait for the client.
    package var isOwed = false
    /// A long command has begun, and nothing else is to be done.
    package var isHalfSent = false

    package init() {}

    package func standsStill(since before: ClientProgress) -> Bool {
        let takesNothing =
            before.isOwed && isOwed && takenWrites == before.takenWrites
            && takenBytes - before.takenBytes < Self.bytesMin && receivedBytes - before.receivedBytes < Self.bytesMin
        let saysNothing =
            before.isHalfSent && isHalfSent && receivedBytes - before.receivedBytes < Self.bytesMin
        return takesNothing || saysNothing
    }
}
