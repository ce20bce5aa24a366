internal import FlotillaTLS
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// Who answers at the addresses of groups that are to join: a slip of the pen would give shards to nobody.
extension Node {
    /// How long a node may take to begin to listen.
    private static var patience: Duration { .milliseconds(1_500) }
    /// Bounds the connections of a forced join. The activation of a version checks every member in any case.
    private static var forcedChecksMax: Int { 64 }

    /// Refuses addresses at which no node of their group answers, and one node under two names.
    func check(_ joining: [GroupID: [String]]) async throws {
        let asked = joining.sorted { $0.key < $1.key }.flatMap { gid, addresses in addresses.map { (gid, $0) } }
        // All at once: whoever has them join waits for the answer no longer than for one node.
        // Not a task group of (index, result) pairs: in Swift 6.3 release builds, lookups by that index missed results.
        let requests: [Task<Identified, any Error>] = asked.map { gid, address in
            Task { try await self.memberToBe(of: gid, at: address) }
        }
        defer { for request in requests { request.cancel() } }
        var lives: [Incarnation: String] = [:]
        for ((_, address), request) in zip(asked, requests) {
            let found: Identified = try await request.value
            if !found.clusterID.isEmpty, found.clusterID != clusterID {
                throw KvError(.failedPrecondition, "the node at \(address) belongs to another cluster")
            }
            try checkBuild(of: found, at: address)
            if let other = lives.updateValue(address, forKey: found.answer.incarnation) {
                throw KvError(.failedPrecondition, "\(other) and \(address) are the same node")
            }
        }
    }

    /// Refuses old builds among the nodes that respond. `join --force` does not override this.
    func checkBuilds(of joining: [GroupID: [String]]) async throws(KvError) {
        let nodes: ArraySlice<(GroupID, String)> = joining.flatMap { gid, addresses in addresses.map { (gid, $0) } }
            .prefix(Self.forcedChecksMax)
        let responses: [(String, Identified?)] = await nodes.concurrentMap {
            let found: Identified? = await self.identify($1, of: $0)
            return ($1, found)
        }
        for case (let address, let found?) in responses {
            try checkBuild(of: found, at: address)
        }
    }

    private func memberToBe(of gid: GroupID, at address: String) async throws(KvError) -> Identified {
        let end = ContinuousClock.now + Self.patience
        while true {
            do {
                return try await calls.whoIs(address, gid: gid, from: id, incarnation)
            } catch {
                if error is TLSError { throw KvError(.failedPrecondition, "\(error)") }
                if let refusal = refusal(in: error) { throw KvError(.failedPrecondition, refusal.message) }
                guard ContinuousClock.now < end, !Task.isCancelled else {
                    throw KvError.joiningNodeUnreachable(address, gid: gid)
                }
                try? await Task.sleep(for: .milliseconds(200))
            }
        }
    }

    /// Refuses to call a group lost of which a node is there, with a directory of those that the map knows. It needn't have a leader:
    /// that may be a matter of seconds.
    ///
    /// - Parameter remedy: what to do instead.
    func checkIsLost(_ gid: GroupID, _ group: ShardMap.Group, remedy: String) async throws(KvError) {
        guard !group.identity.isEmpty else { return }
        let present = await withTaskGroup(of: String?.self) { tasks in
            for address in group.addresses {
                tasks.addTask {
                    await self.identify(address, of: gid)?.answer.record?.hash == group.identity ? address : nil
                }
            }
            var present: [String] = []
            for await case let address? in tasks { present.append(address) }
            return present
        }
        guard !present.isEmpty else { return }
        throw KvError(
            .failedPrecondition,
            """
            group \(gid) isn't lost: it answers at \(present.sorted().joined(separator: ", ")); \(remedy); to \
            declare it lost anyway, stop the group's nodes first
            """)
    }

    private func identify(_ address: String, of gid: GroupID) async -> Identified? {
        await calls.identify(address, gid: gid, from: id, incarnation)
    }
}
