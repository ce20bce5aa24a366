internal import FlotillaTLS
internal import FlotillaTransfer
internal import Keyspace
internal import RaftHost
internal import RaftLog

/// The members of a node's group.
extension Node {
    func members() throws -> GroupMembers {
        guard let host else { throw unavailable() }
        let replica = host.status
        return GroupMembers(members: Self.members(replica), leaderID: replica.leader?.rawValue)
    }

    static func members(_ replica: ReplicaStatus) -> [NodeStatus.Member] {
        replica.membership.members.map { member in
            var row: NodeStatus.Member = NodeStatus.Member(
                id: member.id.rawValue, address: member.address, isVoter: member.standing == .voter,
                matchIndex: replica.matches[member.id] ?? 0)
            row.isInactive = replica.role == .leader && !replica.live.contains(member.id)
            return row
        }
    }

    /// How long a new member may take to catch up while somebody waits for it.
    private static var catchUpMax: Milliseconds { 30_000 }

    /// Changes the group's members, through its log; returns when the change is carried out.
    func change(_ asked: MemberChange) async throws -> GroupMembers {
        guard let host else { throw unavailable() }
        guard host.status.role == .leader else { throw notLeader() }
        let prepared = preparedVersion
        let change: MembershipChange
        let target: ReplicaID
        /// Whose vote the change is to bring; `nil` when a member goes.
        var arriving: Incarnation?
        /// Where it is to be.
        var wanted = ""
        switch asked {
        case .add(let id, let address):
            target = ReplicaID(id)
            let found = try await incarnation(at: address, target, in: host.status.membership)
            arriving = found
            change = .add(target, address: address, incarnation: found)
        case .replace(let id, let place):
            target = ReplicaID(id)
            let address = place.isEmpty ? host.status.membership[target]?.address ?? "" : place
            let found = try await incarnation(at: address, target, in: host.status.membership)
            arriving = found
            change = .replace(target, address: address, incarnation: found)
        case .update(let id, let address):
            target = ReplicaID(id)
            let found = try await incarnation(at: address, target, in: host.status.membership)
            guard found == host.status.membership[target]?.incarnation else {
                throw KvError(
                    .failedPrecondition,
                    """
                    the node at \(address) does not have the data directory of member \(id); use replace if the \
                    disk was lost
                    """)
            }
            arriving = found
            wanted = address
            change = .replace(target, address: address, incarnation: found)
        case .remove(let id, let force):
            target = ReplicaID(id)
            if !force { try checkQuorumWithout(target, host.status) }
            change = .remove(target)
        }
        if case .remove(_, force: true) = asked {} else { try await checkConsent(host.status) }
        guard prepared == preparedVersion else {
            throw KvError(.busy, "an upgrade is being finalized; try again", retryAfterMilliseconds: 200)
        }
        switch await host.change(change) {
        case .success: break
        case .failure(.notLeader): throw notLeader()
        case .failure(.busy):
            throw KvError(
                .busy, "another membership change is under way; try again", retryAfterMilliseconds: 200
            )
        case .failure(.invalid(let error)): throw KvError(.failedPrecondition, error.description)
        }
        // Bounded: a member that is down can't catch up, and the caller should hear so.
        let (changes, post) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let follower = follow { post.yield() }
        defer { unfollow(follower) }
        let alarm = runtime.timer(at: HostClock.monotonic() + Self.catchUpMax) { post.finish() }
        defer { alarm?.cancel() }
        post.yield()
        for await _ in changes {
            let membership = host.status.membership
            let member = membership[target]
            let isThere =
                member?.standing == .voter && member?.incarnation == arriving
                && (wanted.isEmpty || member?.address == wanted)
            if arriving == nil ? member == nil : isThere {
                return try members()
            }
            guard host.status.role == .leader || arriving == nil else {
                throw KvError(
                    .outcomeUnknown, "leadership was lost before the change was applied; see `member list`")
            }
        }
        try Task.checkCancellation()
        throw KvError(
            .outcomeUnknown,
            "member \(target) is a member but has not caught up after 30 s; see `member list` and the node's log"
        )
    }

    /// Refuses to remove a member if those that are left and answer are no quorum: the group would stand still for good.
    private func checkQuorumWithout(_ id: ReplicaID, _ replica: ReplicaStatus) throws(KvError) {
        let left = replica.membership.voters.filter { $0 != id }
        let live = left.filter(replica.live.contains)
        guard live.count < left.count / 2 + 1, !left.isEmpty else { return }
        let silent = left.filter { !replica.live.contains($0) }.map { "\($0)" }.joined(separator: ", ")
        throw KvError(
            .failedPrecondition,
            """
            removing member \(id) leaves \(left.count) members, of which \(silent) doesn't answer: the group \
            would have no quorum; start or replace that member first, or use --force
            """)
    }

    /// Which committed entry can't be applied here for want of a shard; 0: none.
    var blockedAt: LogIndex {
        guard let status = host?.status, status.waitsFor != nil else { return 0 }
        return status.applied + 1
    }

    /// Refuses a change that no quorum would agree to yet: behind it in the log nothing would be committed.
    private func checkConsent(_ replica: ReplicaStatus) async throws {
        let others = replica.membership.members.filter {
            $0.standing == .voter && $0.id != id && replica.live.contains($0.id)
        }
        var blockedAt = await withTaskGroup(of: (ReplicaID, LogIndex?).self) { group in
            for member in others {
                group.addTask {
                    let index: LogIndex? = await self.identify(self.address(of: member))?.blockedAt
                    return (member.id, index)
                }
            }
            return await group.reduce(into: [ReplicaID: LogIndex]()) { $0[$1.0] = $1.1 }
        }
        blockedAt[id] = 0
        let missing = ChangeConsent.missing(in: replica.membership, blockedAt: blockedAt)
        guard let first = missing.first else { return }
        let names = missing.map { "\($0)" }.joined(separator: ", ")
        throw KvError(
            .failedPrecondition,
            """
            member \(names) lacks the shard or the build for entry \(blockedAt[first] ?? 0), so a membership change \
            would block writes; check its log, and retry after it has applied the entry
            """
        )
    }

    private func incarnation(
        at address: String, _ id: ReplicaID, in membership: Membership
    ) async throws -> Incarnation {
        guard Address(toCall: address) != nil else {
            throw KvError(.invalidArgument, "\"\(address)\" is not an address; give HOST:PORT")
        }
        let answer: Identified
        do {
            answer = try await calls.whoIs(address, gid: options.gid, from: self.id, incarnation)
        } catch let error as TLSError {
            throw KvError(.failedPrecondition, error.description)
        } catch {
            throw KvError(
                .unavailable, "no node of this group answers at \(address); start it first, then repeat the command"
            )
        }
        try checkBuild(of: answer, at: address)
        guard answer.id == id else {
            throw KvError(
                .failedPrecondition,
                """
                node \(answer.id) answers at \(address), not node \(id); give the --id that the node was started \
                with
                """
            )
        }
        // What it has may be from a time that this group knows nothing of: it was thrown out by force, or the group was restored.
        // Raft takes what lies before a snapshot for granted, and it would answer with other contents than the others for ever.
        let status = host?.status
        // A change that the last leader has begun may have made it a member.
        guard !answer.wasMember || status?.hasCommittedInTerm == true && status?.applied == status?.commit else {
            throw KvError(
                .busy, "the leader was just elected and has not contacted all members yet; try again",
                retryAfterMilliseconds: 200)
        }
        if answer.wasMember, !membership.members.contains(where: { $0.incarnation == answer.answer.incarnation }) {
            throw KvError(
                .failedPrecondition,
                """
                the node at \(address) has a former member's directory; stop the node, start it on an empty \
                directory, and repeat the command
                """)
        }
        if !answer.wasMember { try await prepareNewMember(answer, at: address) }
        return answer.answer.incarnation
    }
}
