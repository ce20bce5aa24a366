internal import Bytes
internal import Keyspace
internal import RaftLog

/// Decides whether a shard takes an interest.
extension ShardHistory {
    enum Admission {
        case admitted(displacing: [WatchTarget])
        /// With the reason, which follows the shard's name.
        case refused(String)
    }

    /// The interests that count against the same limits as a target.
    private struct Usage {
        let target: WatchTarget
        /// Prefixes if the target is one, and keys otherwise.
        var count: Int = 0
        var bytes: Int = 0

        mutating func add(_ other: WatchTarget, times factor: Int = 1) {
            if other.isPrefix == target.isPrefix { count += factor }
            bytes += factor * other.bytes.count
        }

        func lacksBytes(_ limits: InterestLimits) -> Bool { bytes + target.bytes.count > limits.bytes }

        /// The limit that leaves no space for the target.
        func reached(_ limits: InterestLimits) -> String? {
            let (limit, name) = target.isPrefix ? (limits.prefixes, "prefixes") : (limits.keys, "keys")
            if count >= limit { return "\(limit) watched \(name)" }
            return lacksBytes(limits) ? "\(limits.bytes) bytes of watched keys" : nil
        }
    }

    func admission(of registration: WatchRegistration, at now: Milliseconds) -> Admission {
        let (target, retention) = (registration.target, registration.retention)
        var usage = Usage(
            target: target, count: target.isPrefix ? targets.prefixCount : targets.keyCount, bytes: targets.byteCount)
        guard case .use(let owner, let limits) = registration.change else {
            guard interests[target] == nil, let limit = usage.reached(.version4) else {
                return .admitted(displacing: [])
            }
            return .refused(
                "has reached its limit of \(limit); watch a common prefix instead, or wait until unused ones lapse")
        }
        if owner != .unrestricted, interests[target]?.isInUse(at: now, retention) != true,
            usage.reached(limits.perUser) != nil
        {
            var own = Usage(target: target)
            for (other, interest) in interests where interest.owner == owner && interest.isInUse(at: now, retention) {
                own.add(other)
            }
            if let limit = own.reached(limits.perUser) {
                return .refused("allows one user \(limit); close some watches, or watch a common prefix instead")
            }
        }
        guard interests[target] == nil, usage.reached(limits) != nil else { return .admitted(displacing: []) }
        var displaced: [WatchTarget] = []
        for other in displaceable(at: now, retention)
        where other.isPrefix == target.isPrefix || usage.lacksBytes(limits) {
            displaced.append(other)
            usage.add(other, times: -1)
            if usage.reached(limits) == nil { break }
        }
        guard let limit = usage.reached(limits) else { return .admitted(displacing: displaced) }
        return .refused("has reached its limit of \(limit); close some watches, or watch a common prefix instead")
    }

    /// The unused interests, beginning with the one that would lapse first.
    private func displaceable(at now: Milliseconds, _ retention: HistoryRetention) -> [WatchTarget] {
        let latest = now.addingClamped(retention.releasedTTL - retention.releaseGrace)
        return interests.lazy.filter { $0.value.lapsesAt <= latest }.sorted {
            $0.value.lapsesAt != $1.value.lapsesAt
                ? $0.value.lapsesAt < $1.value.lapsesAt : Interest.isOrdered($0.key, $1.key)
        }.map { $0.key }
    }
}
