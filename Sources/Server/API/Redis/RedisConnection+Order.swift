internal import DequeModule
internal import FlotillaRESP
internal import Keyspace

/// Decides which commands may run concurrently, and repeats the reads that ran out of order.
extension RedisConnection {
    /// Commands run concurrently only with others of an equal kind.
    enum Kind: Equatable {
        case reads
        /// `nil`: to any shard.
        case writes(ShardID?)
        case alone
    }

    func kind(of transaction: KvTransaction, isElsewhere: Bool) -> Kind {
        // Forwarded commands are retried independently, so they could overtake each other.
        if isElsewhere { return .alone }
        if transaction.isRead { return .reads }
        guard desk.proxy != nil, let map = desk.front.map, map.groups.count > 1, map.shardCount > 0 else {
            return .writes(nil)
        }
        // A refused write can be forwarded only if no later one has been executed. A freeze may come before this node
        // learns of the migration, and it refuses the writes of one shard only.
        let shard: ShardID = Slot.shard(of: transaction.steps[0].key, shardCount: map.shardCount)
        return map[shard].move?.phase == .moving ? .alone : .writes(shard)
    }

    /// Returns false if the read's result is discarded. `repeatReads` then runs it again.
    func acceptsRead(_ arrival: RedisArrivals.Arrival) -> Bool {
        let read: OwedAnswer = owed[arrival.number - first]
        guard read.isConcurrentRead else { return true }
        var isUsable: Bool = true
        if case .outcome(.failure(let error)) = arrival.finish {
            if error == GroupFront.crowded {
                // Sending the earlier replies frees memory.
                isUsable = arrival.number == first && leaving <= Self.freeBytes
            } else if desk.forwards(after: error) {
                (isUsable, read.refusal) = (false, error)
            }
        }
        guard readOrder.finish(arrival.number, wasOvertaken: arrival.wasOvertaken, isUsable: isUsable) else {
            load.remove(arrival.finish.bytes)
            return false
        }
        read.isConcurrentRead = false
        return true
    }

    func repeatReads() {
        guard readOrder.isBlocked, leaving <= Self.freeBytes, let arrivals else { return }
        let numbers: ArraySlice<Int> = readOrder.takeRepeats()
        if let oldest = numbers.first, let refusal = owed[oldest - first].refusal {
            for number in numbers { (owed[number - first].isConcurrentRead, refused[number]) = (false, refusal) }
            isHeldUp = true
            return passOnRefused()
        }
        var submission: GroupFront.Submission = GroupFront.Submission()
        for number in numbers {
            guard let transaction = owed[number - first].asked else { continue }
            readOrder.start(number)
            _ = desk.front.transact(transaction, id: UInt64(number), reply: arrivals, in: &submission)
        }
        desk.front.submit(&submission)
    }
}
