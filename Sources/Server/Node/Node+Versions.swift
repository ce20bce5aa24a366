internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// The highest applied version that was read. It is shared with the Raft driver, which must not take the node's lock.
final class CachedVersion: Sendable {
    private let rawValue: Atomic<UInt32> = Atomic(ClusterVersion.v2.rawValue)

    var value: ClusterVersion { ClusterVersion(rawValue: rawValue.load(ordering: .relaxed)) }

    func raise(to version: ClusterVersion) { rawValue.max(version.rawValue, ordering: .relaxed) }
}

/// The cluster version of one node.
extension Node {
    /// Addresses a request to another member of this Raft group.
    var party: Party { Party(clusterID: clusterID, gid: options.gid, identity: groupIdentity) }

    /// A lower bound on `activeVersion()` that costs one atomic load. It can lag an activation by one poll of
    /// `VersionActivator`, so call `activeVersion()` before refusing a request.
    var knownVersion: ClusterVersion { cachedVersion.value }

    func refreshKnownVersion() { _ = try? activeVersion() }

    /// The version that this replica has applied. Also raises `knownVersion`.
    func activeVersion() throws(EngineError) -> ClusterVersion {
        // A version is prepared before it is applied, so the disk is read only during a finalization.
        let known = knownVersion
        if known >= preparedVersion { return known }
        let snapshot: any ReadSnapshot = try engine.snapshot()
        defer { snapshot.close() }
        let version: ClusterVersion = try ClusterVersion(of: layout, in: snapshot)
        cachedVersion.raise(to: version)
        return version
    }

    var preparedVersion: ClusterVersion { ClusterVersion(directoryFormat: directory.identity.format) }

    var versions: NodeStatus.Versions {
        NodeStatus.Versions(
            build: serverBuild, supported: ClusterVersion.supported, active: (try? activeVersion()) ?? knownVersion,
            prepared: preparedVersion)
    }

    /// Durably raises the directory format, so that builds without `version` refuse the directory.
    func prepare(for version: ClusterVersion) async throws {
        try VersionGate.checkBuild(of: "the node at \(options.address)", supports: .newest, needs: version)
        // A group's node has checked this when it first reached the controller.
        if options.isController, options.joiningAddress != nil {
            try VersionGate.checkEngine(options.engine, active: max(version, preparedVersion))
        }
        guard preparedVersion < version else { return }
        try await offload { [directory] in try directory.raiseFormat(to: version.directoryFormat) }
        log.info("prepared for cluster version \(version): the directory has format \(version.directoryFormat)")
    }

    /// Refuses a node that is too old to join this group or cluster.
    func checkBuild(of peer: Identified, at address: String) throws(KvError) {
        try VersionGate.checkBuild(of: "the node at \(address)", supports: peer.newestVersion, needs: preparedVersion)
    }

    /// Raises the directory format of a node that is about to join.
    ///
    /// Its snapshot does not suffice: one from an earlier attempt may still arrive, and the log then brings the activation.
    func prepareNewMember(_ peer: Identified, at address: String) async throws(KvError) {
        // Earlier builds refuse the request until they have joined.
        guard peer.newestVersion >= .v5 else { return }
        let prepared = await UpgradeCalls(security: options.outgoing).prepare(preparedVersion, of: party, at: address)
        guard prepared == peer.answer.incarnation else {
            throw KvError(
                .unavailable,
                "the node at \(address) could not prepare its directory; check its disk, and that it is of this cluster"
            )
        }
    }

    /// Reports members that run cada8d8. They cannot decode this build's Raft messages, so they receive no entries.
    func reportUnsupportedPeers(_ addresses: [String]) {
        alarms[.unsupportedPeer] =
            addresses.isEmpty
            ? nil
            : "release 0.1.0 (cada8d8) runs at \(addresses.joined(separator: ", ")) and cannot share a group with "
                + "this build; upgrade all nodes of the cluster"
    }

    func reportUnsupportedEntry() {
        let index: String = host.map { " at index \($0.status.applied + 1)" } ?? ""
        alarms[.unsupportedEntry] =
            "stopped applying\(index): build \(serverBuild) does not understand this committed log entry; upgrade "
            + "the node to resume"
    }

    /// Runs `step` until the task is cancelled or `step` returns `nil`: within the delay that it returns, and after every
    /// change of role or membership.
    func repeatOnChange(_ step: () async -> Milliseconds?) async {
        let (wakeups, post) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let follower: UInt64 = follow { post.yield() }
        var timer: Task<Void, any Error>?
        defer {
            unfollow(follower)
            timer?.cancel()
        }
        post.yield()
        for await _ in wakeups {
            timer?.cancel()
            guard let delay = await step() else { return }
            // Short delays are retries, which need their whole pause.
            timer = runtime.timer(at: delay < 500 ? HostClock.monotonic() + delay : Tick.next(delay)) { post.yield() }
        }
    }
}
