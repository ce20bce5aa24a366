internal import FlotillaDataModel
internal import FlotillaRESP

/// Scripts that renew leases while these expire. `RedisModel` has no clock, so the log checks their results.
extension World {
    private static let leaseKeys: [String] = (1...6).map { "{r0}lease\($0)" }

    /// Lease `n` lasts `n` times the script's argument, which is about the time that a script needs to commit.
    mutating func sendLeaseRenewals(on connection: SimulatedConnection) {
        let unit = Int(pick([4, 10, 25]))
        let source = zip(Self.leaseKeys, 1...).map { "EXISTS,\($0);SET,\($0),x,PX,\($1 * unit)" }.joined(separator: ";")
        let commands = [["MULTI"], ["MGET"] + Self.leaseKeys, ["EVAL", source, "1", Self.leaseKeys[0], "\(unit)"]]
        for _ in 0..<2 {
            for words in commands + [["MGET"] + Self.leaseKeys, ["EXEC"]] { connection.send(words, for: nil) }
        }
    }

    /// Returns false for any other transaction.
    mutating func checkLeaseRenewal(_ transaction: Transaction, _ outcome: CommandOutcome) throws -> Bool {
        guard transaction.key.elementsEqual(Self.leaseKeys[0].utf8) else { return false }
        if transaction.scriptTime != nil { report.redis[.timedScripts] += 1 }
        let count = Self.leaseKeys.count
        let reply = outcome.answers[count].reply.items.map { String(decoding: $0.contents, as: UTF8.self) }
        for (index, key) in Self.leaseKeys.enumerated() {
            let (old, new) = (outcome.answers[index].header?.expiry, outcome.answers[count + 1 + index].header?.expiry)
            if old ?? .max <= outcome.time { try violate("a script revives the expired key \(key)") }
            if (reply[1 + 2 * index] == "1") != (old != nil) {
                try violate("a script and its MULTI disagree on \(key)")
            }
            if new ?? 0 < outcome.time + UInt64(index + 1) * (UInt64(reply[0]) ?? 0) {
                try violate("the TTL of \(key) counts from before its script's commit")
            }
        }
        return true
    }
}
