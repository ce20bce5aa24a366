package import Keyspace
package import RaftLog

extension WriteThrottle {
    /// The writes that wait for admission, in order within each shard. A client's retry would come too early or too late.
    package struct Queue<Write: Sendable>: Sendable {
        /// Shorter than a client's attempt.
        package static var timeout: Milliseconds { 400 }
        package static var writesMax: Int { 4_096 }

        package enum Verdict: Sendable, Equatable {
            case taken, waits
            /// The queue is full.
            case busy
        }

        private struct Waiting: Sendable {
            var bytes: Int
            var until: Milliseconds
            var write: Write
        }

        /// A removed write is released at once, because its memory is charged to its client.
        private struct ShardQueue: Sendable {
            private var writes: [Waiting?] = []
            private var next: Int = 0

            var first: Waiting? { next < writes.count ? writes[next] : nil }

            mutating func append(_ waiting: Waiting) { writes.append(waiting) }

            mutating func removeFirst() {
                writes[next] = nil
                next += 1
                guard next > writes.count / 2 else { return }
                writes.removeFirst(next)
                next = 0
            }
        }

        private var waiting: [ShardID: ShardQueue] = [:]
        private var count: Int = 0
        /// The time of the caller's pending timer.
        private var timer: Milliseconds?

        package init() {}

        package mutating func submit(
            _ write: @autoclosure () -> Write, of bytes: Int, to shard: ShardID, _ throttle: inout WriteThrottle,
            now: Milliseconds
        ) -> Verdict {
            if waiting[shard] == nil, throttle.admits(bytes, to: shard, now: now) { return .taken }
            guard count < Self.writesMax else { return .busy }
            waiting[shard, default: ShardQueue()].append(
                Waiting(bytes: bytes, until: now + Self.timeout, write: write()))
            count += 1
            return .waits
        }

        /// Removes the writes that are admitted or have timed out. Call it at each timer, and after the throttle changes.
        ///
        /// - Parameter fired: the time for which the timer was set. It can fire early.
        package mutating func advance(to now: Milliseconds, _ throttle: inout WriteThrottle, timer fired: Milliseconds?)
            -> (taken: [Write], late: [Write])
        {
            if timer == fired { timer = nil }
            var (taken, late) = ([Write](), [Write]())
            for shard in waiting.keys.sorted() {
                guard var queue = waiting.removeValue(forKey: shard) else { continue }
                while let first = queue.first {
                    if throttle.admits(first.bytes, to: shard, now: now) {
                        taken.append(first.write)
                    } else if first.until <= now {
                        late.append(first.write)
                    } else {
                        break
                    }
                    queue.removeFirst()
                    count -= 1
                }
                if queue.first != nil { waiting[shard] = queue }
            }
            return (taken, late)
        }

        /// Returns the time of the next `advance`, unless an earlier timer is pending.
        package mutating func nextTimer(_ throttle: WriteThrottle, now: Milliseconds) -> Milliseconds? {
            let times = waiting.compactMap { shard, queue in
                queue.first.map { max(now + 1, min($0.until, throttle.nextAdmission(shard))) }
            }
            guard let next = times.min(), next < timer ?? .max else { return nil }
            timer = next
            return next
        }
    }
}
