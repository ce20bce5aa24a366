internal import Synchronization

/// Room on a disk that a transfer will need is kept from others until it is written to. Those that begin together would all
/// see the same free bytes otherwise.
package final class DiskRoom: Sendable {
    private let free: @Sendable () -> UInt64?
    private let promised = Mutex<UInt64>(0)

    /// - Parameter free: bytes that all transfers together may take now; `nil`: nobody knows.
    package init(_ free: @escaping @Sendable () -> UInt64?) { self.free = free }

    /// What a transfer still has to write. Others may have it once nobody holds this any more.
    package final class Promise: Sendable {
        private let room: DiskRoom
        private let bytes: Mutex<UInt64>

        fileprivate init(_ room: DiskRoom, _ bytes: UInt64) {
            self.room = room
            self.bytes = Mutex(bytes)
        }

        /// So many bytes are on the disk now, which shows in what is free there.
        package func used(_ count: UInt64) {
            let given = bytes.withLock { bytes in
                let given = min(bytes, count)
                bytes -= given
                return given
            }
            room.promised.withLock { $0 -= given }
        }

        deinit { room.promised.withLock { $0 -= bytes.withLock(\.self) } }
    }

    /// - Parameter take: is told how many bytes are left for a transfer, and says how many it will need.
    package func promise<Result>(
        _ take: (_ left: UInt64) throws -> (result: Result, needed: UInt64)
    ) rethrows -> (result: Result, promise: Promise) {
        try promised.withLock { promised in
            // Where nobody knows what is free, there is nothing to keep.
            let left = free().map { $0 - min($0, promised) }
            let (result, needed) = try take(left ?? .max)
            let bytes = min(needed, left ?? 0)
            promised += bytes
            return (result, Promise(self, bytes))
        }
    }
}
