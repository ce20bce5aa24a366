package import FlotillaAuth
package import Keyspace

extension Rights {
    /// Checks every key that the transaction may touch, whether or not its guards hold.
    package func refusal(of transaction: Transaction) -> KvError? {
        if isAdmin { return nil }
        for condition in transaction.guards where !canRead(condition.key) { return denial("read", condition.key) }
        for command in transaction.commands {
            if command.traits.contains(.script), let script = command as? ScriptCall {
                for key in script.storedKeys where !canRead(key) && !canWrite(key) { return denial("access", key) }
            }
            if let accesses = command.accesses {
                for access in accesses {
                    if access.writes, !canWrite(access.key) { return denial("write", access.key) }
                    if access.reads, !canRead(access.key) { return denial("read", access.key) }
                }
                continue
            }
            if command.countsDatabase {
                do { try require(.monitor) } catch { return error }
                continue
            }
            // A grant that covers a command's prefix also covers all keys below it.
            let (key, traits): ([UInt8], CommandTraits) = (command.key, command.traits)
            if traits.contains(.writes), !canWrite(key) { return denial("write", key) }
            if traits.contains(.reads) || !traits.contains(.writes), !canRead(key) { return denial("read", key) }
        }
        return nil
    }

    private func denial(_ access: String, _ key: [UInt8]) -> KvError {
        denial("may not \(access) the key \(quoted(key))")
    }
}
