internal import FlotillaDataModel
internal import Keyspace

/// Collection commands and blocking pops.
///
/// As on a node, a blocked pop is a series of attempts, each in a session. The order of waiters is not simulated: a write
/// wakes all of them, which is the hardest case for delivering an element only once.
extension World {
    struct BlockedPop {
        let client: Int
        let life: UInt64
        let command: TypedCommand
    }

    static let collectionKeys: [[UInt8]] = ["a", "b", "h", "s", "z"].map { Array("{t}\($0)".utf8) }
    private static let blockedMax: Int = 3

    mutating func collectionCommand(_ id: Int) -> KvTransaction {
        // Some elements are too large for a session's row.
        let element: String = "<\(id)>" + String(repeating: ".", count: chance(20) && !knobs.isSlow ? 1_100 : 0)
        let member: String = "m\(delay(4))"
        let choices: [String] = [
            "rpush {t}a \(element)", "rpush {t}b \(element)", "blpop {t}a {t}b 0", "blpop {t}b 0",
            "brpoplpush {t}a {t}b 0",
            "lrange {t}b 0 -1", "hset {t}h \(member) \(id)", "hdel {t}h \(member)", "hgetall {t}h",
            "sadd {t}s \(member)",
            "srem {t}s \(member)", "smembers {t}s", "zadd {t}z \(delay(3)) \(member)", "zrem {t}z \(member)",
            "bzpopmin {t}z 0",
        ]
        let words: [Substring] = choices[Int.random(in: choices.indices, using: &random)].split(separator: " ")
        guard let spec = CommandSpec.named(String(words[0])) else { preconditionFailure("unknown command \(words[0])") }
        return KvTransaction(TypedCommand(spec, words.dropFirst().map { Array($0.utf8) }))
    }

    /// Blocks an unserved pop, or wakes the pops that a write may serve.
    mutating func collectionCommandEnded(_ command: TypedCommand, _ answer: KeyAnswer, _ client: WorldClient) throws {
        if command.blocking != nil {
            if let retry = command.retry(after: answer) {
                blockedPops.append(BlockedPop(client: client.number, life: client.life, command: retry))
                // The oldest one times out.
                return blockedPops.removeFirst(max(0, blockedPops.count - Self.blockedMax))
            }
            report.blockingPops += 1
        }
        guard now < options.faultyTime + options.healingTime / 2 else { return }
        let written: [[UInt8]] = Transaction([command]).writtenKeys
        for pop in exchange(&blockedPops, with: []) where clients[pop.client].life == pop.life {
            if pop.command.blocking?.keys.contains(where: written.contains) == true {
                try start(.transact(KvTransaction(pop.command)), on: knobs.keys, clients[pop.client])
            } else {
                blockedPops.append(pop)
            }
        }
    }
}
