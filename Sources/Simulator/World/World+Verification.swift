internal import FlotillaSharding
internal import RaftLog

/// How long the end of a run has waited for replicas to verify their snapshots.
struct VerificationWait {
    /// In milliseconds. It covers a check that misses its checkpoint, and the next one.
    static let step: UInt64 = 4_000
    static let stepsMax: Int = 3

    var steps: Int = 0
    /// The applied index of each unverified replica when the last step began, by node.
    var applied: [Int: LogIndex] = [:]
}

extension World {
    /// A slow replica may install a snapshot shortly before the end, and verifying it takes several checkpoint entries.
    /// The run goes on while such a replica applies entries, for a bounded time. Returns whether it does.
    mutating func postponeEndForVerification() throws -> Bool {
        var applied: [Int: LogIndex] = [:]
        for node in nodes.indices where !isRetired(node) {
            guard let shell = nodes[node].shell, try marks(node).unverifiedAt != nil else { continue }
            applied[node] = shell.applied.position.index
        }
        guard verificationWait.steps < VerificationWait.stepsMax,
            applied.contains(where: { $0.value != verificationWait.applied[$0.key] })
        else { return false }
        verificationWait = VerificationWait(steps: verificationWait.steps + 1, applied: applied)
        note(nil, "the end waits for the verification of a snapshot")
        options.healingTime = now + VerificationWait.step - options.faultyTime
        queue.schedule(.end, at: now + VerificationWait.step)
        return true
    }
}
