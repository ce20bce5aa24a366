internal import Engines
package import Keyspace
internal import RaftLog

/// Compares the controller's replicas at one log index and chooses the state that they adopt if they differ.
///
/// Releases cada8d8 and 70b7754 apply the same entries differently, and their logs do not say which rules hold. A
/// replica that replays a cada8d8 log can therefore end with a shard map that the groups never followed.
package struct ControllerCheck: Sendable {
    /// The response of another member.
    package enum Peer: Sendable, Equatable {
        case state(ControllerReplicaState)
        /// Its build cannot report its state.
        case legacy
        case unreachable
    }

    package enum Verdict: Sendable, Equatable {
        case consistent
        /// Too few replicas are at the leader's log index.
        case undecided
        /// Propose this state.
        case adopt(ControllerReplicaState)
        /// The replicas agree. Propose these commands, which release 70b7754 also applies, and check again.
        case correct([ControllerCommand])
        /// Hold migrations for this reason.
        case hold(String)
    }

    private let own: ControllerReplicaState
    private let peers: [String: Peer]
    private let quorum: Int
    private let isFirstCheck: Bool
    private let isFinalized: Bool
    /// Whether a quorum has the first candidate.
    private let hasMajority: Bool
    /// The distinct states at the leader's log index, the most common first.
    private let candidates: [ControllerReplicaState]
    /// The addresses of the members that reported no state at that index.
    package let missing: [String]

    /// - Parameters:
    ///   - peers: by address.
    ///   - isFirstCheck: the upgrade is not finalized, and this leader has not passed a check yet.
    package init(
        own: ControllerReplicaState, peers: [String: Peer], quorum: Int, isFirstCheck: Bool, isFinalized: Bool = false
    ) {
        self.isFinalized = isFinalized
        self.own = own
        self.peers = peers
        self.quorum = quorum
        self.isFirstCheck = isFirstCheck
        var states: [ControllerReplicaState] = [own]
        var missing: [String] = []
        for (address, peer) in peers.sorted(by: { $0.key < $1.key }) {
            if case .state(let state) = peer, state.applied == own.applied {
                states.append(state)
            } else {
                missing.append(address)
            }
        }
        self.missing = missing
        candidates = Dictionary(grouping: states, by: \.hash).sorted { left, right in
            (left.value.count, left.value[0].map.number, left.key.low)
                > (right.value.count, right.value[0].map.number, right.key.low)
        }.map { $0.value[0] }
        hasMajority = states.count { [hash = candidates[0].hash] in $0.hash == hash } >= quorum
    }

    package var replicasDiffer: Bool { candidates.count > 1 }

    /// Replicas that agree may all have replayed a cada8d8 log. That release recorded no group identities.
    private var needsRecords: Bool {
        replicasDiffer || (isFirstCheck && own.map.groups.values.allSatisfy(\.identity.isEmpty))
    }

    /// The groups whose shard records `verdict` and `rebuild` need.
    package var groupsToQuery: [GroupID: ShardMap.Group] {
        guard needsRecords else { return [:] }
        return candidates.reduce(into: [:]) { groups, state in
            groups.merge(state.map.groups) { $1.membershipIndex > $0.membershipIndex ? $1 : $0 }
        }
    }

    package func verdict(_ ownership: ShardOwnership) -> Verdict {
        // After finalization all replicas apply the same rules, so only damage makes them differ.
        if isFinalized, replicasDiffer {
            // A majority may be one damaged replica and its snapshot, so the groups' records count first.
            let chosen: ControllerReplicaState =
                candidates.first { ownership.conflicts(with: $0.map).isEmpty } ?? candidates[0]
            return hasMajority
                ? .adopt(renumbered(chosen))
                : .hold(
                    "the controller's replicas differ and no majority agrees; start any stopped controller node, or run "
                        + "`flotilla upgrade rebuild-map`")
        }
        if needsRecords {
            guard var chosen = candidates.first(where: { ownership.conflicts(with: $0.map).isEmpty }) else {
                return .hold(explainConflict(ownership))
            }
            if replicasDiffer {
                ownership.markReported(in: &chosen.map)
                return missing.isEmpty
                    ? .adopt(renumbered(chosen)) : .hold("the controller's replicas differ; \(missingRemedy)")
            }
        }
        let unchecked: Int = missing.count { peers[$0] != .legacy }
        guard peers.count + 1 - unchecked >= quorum else { return .undecided }
        let reports: [ControllerCommand] = ownership.unreported(in: own.map).map {
            .relocate($0, [], membershipIndex: 0)
        }
        return reports.isEmpty ? .consistent : .correct(reports)
    }

    /// The state to adopt when an operator asks to derive the map from the records.
    ///
    /// - Parameter lost: groups that need not respond.
    package func rebuild(_ ownership: ShardOwnership, lost: Set<GroupID>) throws(KvError) -> ControllerReplicaState {
        guard needsRecords, case .hold = verdict(ownership) else {
            throw KvError(.failedPrecondition, "the shard map needs no rebuild; see `flotilla upgrade status`")
        }
        guard missing.isEmpty || isFinalized else { throw KvError(.failedPrecondition, missingRemedy) }
        if let gid = ownership.unreachable.subtracting(lost).min() {
            throw KvError(
                .failedPrecondition,
                "group \(gid) does not report its shards; start and upgrade it, or pass --lost \(gid) if it is gone")
        }
        var state: ControllerReplicaState = candidates[0]
        state.map = try ownership.rebuild(state.map, groups: groupsToQuery)
        state.map.moveHasEnded(isHeld: state.hold != nil)
        return renumbered(state)
    }

    /// Clients and groups may have seen any replica's map, and they wait for a higher number.
    private func renumbered(_ state: ControllerReplicaState) -> ControllerReplicaState {
        var state: ControllerReplicaState = state
        state.map.number = candidates.reduce(0) { max($0, $1.map.number) } + 1
        return state
    }

    private var missingRemedy: String {
        "the repair needs every controller node running, upgraded and caught up: \(missing.joined(separator: ", "))"
    }

    private func explainConflict(_ ownership: ShardOwnership) -> String {
        if let gid = ownership.unreachable.min() {
            return "the shard map cannot be verified until group \(gid) reports its shards; start and upgrade its "
                + "nodes, or run `flotilla upgrade rebuild-map --lost \(gid)` if the group is gone"
        }
        let shards: [ShardID] = ownership.conflicts(with: own.map)
        return "no controller replica's shard map matches the groups' shard records (\(shards.count) shards differ); "
            + "start any stopped controller node, or run `flotilla upgrade rebuild-map`"
    }
}
