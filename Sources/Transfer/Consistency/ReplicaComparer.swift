internal import Engines
package import FlotillaSharding
internal import Keyspace
internal import Logging
internal import RaftHost
package import RaftLog

/// Collects the digests of a group's replicas and acts on their differences. It works on any member.
package struct ReplicaComparer: Sendable {
    /// An election must not discard the progress of a long pass.
    private static let checkpointAttempts: Int = 30

    package let witness: ReplicaWitness

    init(node: any ShardNode) { witness = ReplicaWitness(node: node) }

    package var node: any ShardNode { witness.node }
    private var calls: any ConsistencyPeers { node.witnesses }

    /// Returns the log index of a new checkpoint entry.
    func checkpoint(id: UInt64 = 0, isForRepair: Bool = false) async throws -> LogIndex {
        let leader: String = node.leaderAddress
        guard !leader.isEmpty else { throw node.notLeader() }
        do {
            return try await calls.checkpoint(id, repairing: isForRepair ? node.id : nil, of: node.party, at: leader)
        } catch {
            throw KvError(.unavailable, "cannot commit a checkpoint: \(reason(of: error))")
        }
    }

    private func checkpoint(attempts: Int) async throws -> LogIndex {
        for _ in 1..<attempts {
            if let index = try? await checkpoint() { return index }
            try await node.runtime.sleep(node.settings.pollInterval)
        }
        return try await checkpoint()
    }

    /// Compares all data of the group.
    ///
    /// - Parameters:
    ///   - bytesPerSecond: the average rate at which each replica reads; `nil` for no limit.
    ///   - didScan: receives the median response time for each range, which leaves out waits for elections and lagging members.
    package func check(
        trustsOwnCopy: Bool = false, bytesPerSecond: Int? = nil, didScan: (Milliseconds) -> Void = { _ in }
    ) async throws -> ConsistencyPass {
        try witness.requireVersion()
        if trustsOwnCopy { try await trustOwnCopy() }
        let newPass = ConsistencyPass(
            on: node.id, trustsOwnCopy: trustsOwnCopy, rangeBytes: node.settings.checkRangeBytes)
        var (pass, lifted) = (newPass, Set<CheckScope>())
        while let range = pass.next {
            let index: LogIndex = try await checkpoint(attempts: pass.scopes.isEmpty ? 1 : Self.checkpointAttempts)
            let request: DigestRequest = DigestRequest(.range(range), at: index)
            var tally: DigestTally = DigestTally(try node.runningReplica().status.membership)
            // A background pass has time to ask a silent member again.
            let members: [Member] = tally.membership.members.filter {
                bytesPerSecond != nil || !pass.silent.contains($0.id)
            }
            let start = node.runtime.now
            let responses: [(id: ReplicaID, digest: ReplicaDigest?, time: Milliseconds)] = await members.concurrentMap {
                let response: ReplicaDigest? = await digest(request, of: $0)
                return ($0.id, response, node.runtime.now - start)
            }
            for response in responses { tally.digests[response.id] = response.digest }
            // A response below 1 MB/s has waited for something other than its scan.
            let times = responses.compactMap { _, digest, time in digest.map { min(time, UInt64($0.bytesRead) / 1_000) }
            }.sorted()
            if !times.isEmpty { didScan(times[(times.count - 1) / 2]) }
            try Task.checkCancellation()
            if trustsOwnCopy, try await liftQuarantines(withoutDonorIn: tally, at: index, lifted: &lifted) {
                pass = newPass
                continue
            }
            await report(pass.record(tally, at: request.index), at: request.index, in: tally.membership)
            if let bytesPerSecond, let bytes = tally.digests.values.map(\.bytesRead).max() {
                try await node.runtime.sleep(for: .seconds(bytes) / bytesPerSecond)
            }
        }
        node.integrity.record(pass)
        if bytesPerSecond != nil, let member = pass.silent.min() {
            node.log.warning("the consistency check is incomplete: node \(member) is unreachable or behind")
        }
        if let index = node.integrity.marks.unverifiedAt, pass.verifies(snapshotAt: index) {
            try await witness.removeMarks(
                [ReplicaMarks.unverifiedName], noted: ReplicaMarks.unverifiedRow(at: index).note)
            node.log.info("the other replicas confirm the snapshot at log index \(index)")
        }
        return pass
    }

    /// The operator has chosen the current copy, so the mark of a snapshot that is about to replace it must stay.
    private func trustOwnCopy() async throws {
        // A majority's quarantine stands while another copy may exist.
        if node.fellows.isEmpty { return try await witness.removeMarks(node.integrity.marks.names) }
        let index = node.integrity.marks.unverifiedAt ?? 0
        guard try node.runningReplica().status.applied >= index else {
            throw KvError(
                .failedPrecondition,
                "an unverified snapshot is replacing the copy of node \(node.id); run `flotilla group check` and choose again"
            )
        }
        try await witness.removeMarks([ReplicaMarks.unverifiedName], noted: ReplicaMarks.unverifiedRow(at: index).note)
    }

    /// Lifts the quarantines of an earlier choice whose copy is gone. Returns whether there were any.
    private func liftQuarantines(withoutDonorIn tally: DigestTally, at index: LogIndex, lifted: inout Set<CheckScope>)
        async throws -> Bool
    {
        let marks = node.integrity.marks.quarantined.filter { [lifted] in
            !lifted.contains($0.key) && tally.hasNoDonor(for: $0.key, $0.value, on: node.id, at: index)
        }
        for (scope, mark) in marks.sorted(by: { $0.key < $1.key }) {
            lifted.insert(scope)
            try await witness.removeMarks([ReplicaMarks.quarantineName(scope)], noted: mark.row.note)
            // This pass may fail before it has compared the scope again.
            node.integrity.suspect()
        }
        return !marks.isEmpty
    }

    /// The hashes of a migrating shard, once a quorum of replicas agrees with this one.
    func confirmedHashes(of shard: ShardEpoch, isFrozen: Bool, at index: LogIndex) async throws -> ShardHashes {
        node.replica?.expedite()
        let request: DigestRequest = DigestRequest(.migration(shard, isFrozen: isFrozen), at: index)
        let (hashes, tally): (ShardHashes, DigestTally) = try await compare(request, receiver: nil) {
            let own: MigrationBase.Statement = try await witness.statement(about: shard, isFrozen: isFrozen)
            return (own.hashes, own.digest)
        }
        try tally.approve(.migration, from: node.id)
        return hashes
    }

    /// Runs `read` on this replica while the other voters compute their digests. A slow voter does not delay a majority.
    ///
    /// - Parameter last: the voters that are asked only after `read`.
    func compare<Value: Sendable>(
        _ request: DigestRequest, receiver: ReplicaID?, askingLast last: Set<ReplicaID> = [],
        _ read: () async throws -> (Value, ReplicaDigest)
    ) async throws -> (Value, DigestTally) {
        var tally: DigestTally = DigestTally(try node.runningReplica().status.membership, receiver: receiver)
        let others: [Member] = tally.witnesses.filter { $0.id != node.id }
        let (responses, post) = AsyncStream.makeStream(of: (ReplicaID, ReplicaDigest?).self)
        // They run to their end: a slow voter's scan is needed if another voter fails before the freeze.
        func ask(_ member: Member) {
            node.runtime.spawn { _ = post.yield((member.id, await digest(request, of: member))) }
        }
        for member in others where !last.contains(member.id) { ask(member) }
        let (value, own): (Value, ReplicaDigest) = try await read()
        for member in others where last.contains(member.id) { ask(member) }
        tally.digests[node.id] = own
        for await (id, digest) in responses.prefix(others.count) {
            tally.digests[id] = digest
            if tally.isDecided { break }
        }
        await report(tally.mismatches(), at: request.index, in: tally.membership)
        return (value, tally)
    }

    private func digest(_ request: DigestRequest, of member: Member) async -> ReplicaDigest? {
        do {
            if member.incarnation == node.incarnation { return try await witness.digest(request) }
            return try await calls.digest(request, of: node.party, at: located(member))
        } catch {
            node.log.debug("no digest from node \(member.id): \(reason(of: error))")
            return nil
        }
    }

    private func report(_ mismatches: [DigestTally.Mismatch], at index: LogIndex, in membership: Membership) async {
        guard !mismatches.isEmpty else { return }
        node.integrity.record(mismatches)
        for mismatch in mismatches {
            let mark: ReplicaMarks.Quarantine = ReplicaMarks.Quarantine(index: index, trusted: mismatch.trusted)
            for member in mismatch.outvoted.compactMap({ membership[$0] }) {
                node.log.error("the copy of \(mismatch.scope) on node \(member.id) differs at log index \(index)")
                do { try await calls.quarantine(mismatch.scope, mark, of: node.party, at: located(member)) } catch {
                    node.log.warning("cannot quarantine the copy on node \(member.id): \(reason(of: error))")
                    node.integrity.suspect()
                }
            }
        }
    }

    private func located(_ member: Member) -> Member {
        var member: Member = member
        member.address = node.address(of: member)
        return member
    }
}
