internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// What waits, and what is kept in memory, is bounded, whatever goes wrong.
extension World {
    /// One proposal may go beyond the bound on bytes that wait.
    ///
    /// - Parameter allowed: before.
    func checkAdmission(_ node: Int, _ shell: ReplicaShell, allowed: Int) throws {
        let size = shell.driver.core.unappliedSize
        let most = max(allowed, shell.driver.core.unappliedBytesAllowed)
        // A value, its key and its session; and what the group itself has waiting.
        let bound = most + knobs.driver.core.urgentBytesMax + 2 * (knobs.padding + 1_024)
        guard size > bound, shell.driver.core.isLeader else { return }
        try violate("\(nodes[node].name) took a proposal with \(size) bytes waiting, where \(most) are allowed")
    }

    func checkBounds(_ node: Int, _ shell: ReplicaShell) throws {
        var name: String { nodes[node].name }
        if shell.driver.core.isLeader {
            let worst = shell.driver.core.progress.lazy.map { (peer: $0.key, count: $0.value.inFlight) }
                .filter { $0.count > knobs.driver.core.inflightMessagesMax }.min { $0.peer < $1.peer }
            if let worst { try violate("\(name) has \(worst.count) appends to n\(worst.peer) in flight") }
        }
        if let count = nodes[node].process?.exports.count, count > ExportStore.exportsMax {
            try violate("\(name) has \(count) exports open")
        }
    }

    /// In the end nothing waits any more, and what is in memory is what may be.
    func checkMemory(_ node: Int, _ shell: ReplicaShell) throws {
        let name = nodes[node].name
        if shell.driver.core.unappliedSize != 0 {
            try violate("\(name) counts \(shell.driver.core.unappliedSize) bytes as waiting, and has applied all")
        }
        // What is written and applied goes once something is applied.
        if shell.driver.core.logBytesInMemory > knobs.driver.core.memoryBytesMax + 64 * 1_024 {
            try violate("\(name) has \(shell.driver.core.logBytesInMemory) bytes of its log in memory")
        }
        if let waiting = nodes[node].waiters.keys.min() { try violate("\(name) never answers request \(waiting)") }
        guard let process = nodes[node].process else { return }
        if process.openFetches > 0 { try violate("\(name) never ends a fetch") }
        if process.storage.spillCount > process.exports.count { try violate("\(name) keeps a closed export's files") }
    }
}
