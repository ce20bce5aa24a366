internal import Bytes
internal import NIOCore
internal import NIOPosix

/// The Redis connections of one event loop that have new input or results. Only that loop may use it.
///
/// One task runs all of them, and then flushes all of them. System calls between the connections would evict their common
/// code from the processor's caches.
final class ConnectionBatch: @unchecked Sendable {
    private static let batches: ThreadSpecificVariable<ConnectionBatch> = ThreadSpecificVariable()

    /// Space for encoding replies, which is empty between uses.
    var scratch: [UInt8] = []
    private let loop: any EventLoop
    private var due: [RedisConnection] = []
    private var running: [RedisConnection] = []

    /// Call it on `loop`.
    static func of(_ loop: any EventLoop) -> ConnectionBatch {
        let batch = batches.currentValue ?? ConnectionBatch(loop)
        batches.currentValue = batch
        return batch
    }

    private init(_ loop: any EventLoop) { self.loop = loop }

    /// The connection runs once the loop has read from all its ready sockets.
    func add(_ connection: RedisConnection) {
        due.append(connection)
        if due.count == 1 { loop.execute { self.run() } }
    }

    private func run() {
        swap(&due, &running)
        for connection in running { connection.takeTurn() }
        for connection in running { connection.flush() }
        running.recycle()
    }
}
