internal import Engines
internal import FlotillaPipeline
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Logging
internal import RaftHost
internal import RaftLog
internal import Synchronization

/// Keeps the `SpaceLedger` supplied with the reports of this replica and its peers.
extension Node {
    /// Between reports while writes are spending a small budget.
    private static var busySpaceInterval: Milliseconds { 25 }
    /// Longer than the 50 ms for which a failed connection refuses calls.
    private static var probeRetryDelay: Duration { .milliseconds(60) }

    /// Returns when the task is cancelled.
    func watchSpace(of host: ReplicaHost<Machine>) async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask {
                await self.repeatWhileWriting(host) { _ = try? await offload { self.measureSpace(host) } }
            }
            tasks.addTask { await self.probeStartedPeers() }
            let probed = Mutex<Set<ReplicaID>>([])
            // The peer probe renews all reports, but only every few seconds.
            await repeatWhileWriting(host) {
                guard host.status.role == .leader else { return }
                // An unreachable peer must not delay the reports of the others.
                for member in fellows where space.account.withLedger({ $0.needsProbe(member.id) }) {
                    guard probed.withLock({ $0.insert(member.id).inserted }) else { continue }
                    tasks.addTask { @Sendable in
                        _ = await self.probe(member)
                        probed.withLock { _ = $0.remove(member.id) }
                    }
                }
            }
        }
    }

    /// A replica identifies its peers right after its first measurement. Probing it in return makes its disk count at once.
    private func probeStartedPeers() async {
        for await peer in space.callers.stream {
            guard let member = fellows.first(where: { $0.id == peer }) else { continue }
            for attempt in 0..<2 where space.account.withLedger({ $0.lacksReport(of: peer) }) {
                if attempt > 0 { try? await Task.sleep(for: Self.probeRetryDelay) }
                _ = await probe(member)
            }
        }
    }

    /// Identifies a member, and records its report.
    func probe(_ member: Member) async -> Identified? {
        let found = await identify(address(of: member))
        if let report = found?.space, found?.id == member.id {
            space.account.withLedger { $0.record(report, of: member.id, now: HostClock.monotonic()) }
        } else if found == nil, host?.status.live.contains(member.id) != true {
            // A busy follower can miss a probe and still store every entry.
            space.account.withLedger { $0.noteUnreachable(member.id) }
        }
        return found
    }

    /// It blocks.
    func measureSpace(_ host: ReplicaHost<Machine>) {
        let released = space.account.withLedger { $0.released }
        let snapshot = try? engine.snapshot()
        let expanded = try? snapshot.map { try GroupReader(layout, in: $0).expandedBytes() }
        snapshot?.close()
        let (status, retained) = (host.status, space.gauge.retainedLogBytes)
        let report = space.measure(applied: status.applied, isStalled: status.condition?.isForWantOfRoom == true)
        space.account.withLedger { ledger in
            if let expanded {
                ledger.mark(
                    commit: status.commit, released: released, expanded: expanded, voters: status.membership.voters)
            }
            ledger.record(report, of: id, now: HostClock.monotonic())
        }
        if exports.closePinned(where: transferSpace.mustEndStream) {
            log.warning("closed a streamed export to free disk space")
        }
        if space.gauge.retainedLogBytes != retained { host.limitLog(toBytes: space.gauge.retainedLogBytes) }
        let keeps = isLogArchived
        if keepsUnarchivedLog.exchange(keeps, ordering: .relaxed) != keeps { host.keepUnarchivedLog(keeps) }
    }

    /// It blocks.
    var isLogArchived: Bool {
        !options.hostID.isEmpty && fileExists("\(options.directory)/../../\(ServeOptions.keepLogName)")
    }

    private func repeatWhileWriting(_ host: ReplicaHost<Machine>, _ body: () async -> Void) async {
        var (commit, busyUntil): (LogIndex, Milliseconds) = (0, 0)
        while !Task.isCancelled {
            let start = HostClock.monotonic()
            await body()
            let (now, budget) = (HostClock.monotonic(), space.account.withLedger { $0.budgetBytes })
            var pause = SpaceGuard.pause(free: UInt64(budget), enough: 0)
            if exchange(&commit, with: host.status.commit) != commit { busyUntil = now + pause }
            if now < busyUntil, budget < SpaceReport.ampleBytes / 4 {
                // Measuring a large free list takes at most a fifth of the time.
                pause = min(pause, max(Self.busySpaceInterval, 4 * (now - start)))
            }
            if pause < 1_000 { try? await Task.sleep(for: .milliseconds(pause)) } else { await Tick.wait(.seconds(1)) }
        }
    }
}
