internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import Keyspace

/// Reserves disk space for a write, from its proposal until its result.
extension RequestPipeline {
    /// The longest wait for a disk measurement, in milliseconds.
    private static let spaceWaitMax: UInt64 = 3_000

    /// Returns the log entry for as much of the request's batch as fits.
    ///
    /// - Parameter expansions: the result of a dry run, if there was one.
    func reserveEntry(_ batch: CommandBatch, for request: Request, expansions: [WriteSize]?, in group: any GroupReplica)
        throws(KvError) -> [UInt8]
    {
        releaseSpace(of: request)
        var (count, verdict) = (0, SpaceLedger.Verdict.admitted)
        let allowance = group.space.withLedger { ledger in
            var (size, kind) = (WriteSize(), WriteKind.delete)
            while count < expansions?.count ?? batch.count {
                let transaction = batch[count]
                size.addLogged(transaction)
                size.addLongKeys(deletedBy: transaction)
                if let expansions { size.add(expansions[count]) }
                if kind != .addition { kind = max(kind, WriteKind(transaction)) }
                verdict = ledger.verdict(on: size, kind)
                guard verdict == .admitted else { break }
                (count, request.reservedBytes) = (count + 1, size.bytes)
            }
            if count == 0, verdict == .refused { ledger.noteRefusal(of: size) }
            ledger.reserve(request.reservedBytes)
            return ledger.allowance
        }
        guard count > 0 else {
            guard group.isLeader else { throw group.notLeader() }
            throw verdict == .retry ? .diskBusy : WriteKind(batch.first) == .delete ? .deleteTooLarge : .diskFull
        }
        var admitted = batch
        if count < batch.count {
            admitted.truncate(to: count)
            request.truncate(to: count)
        }
        let isLimited = (admitted.count > 1 || admitted.first.mayExpand) && supports(.writeAllowances)
        return GroupCommand.execute(admitted, request.session).proposal(within: isLimited ? allowance : nil)
    }

    /// The same for a script's effects. It may block.
    func reserveEntry(effects: CommandBatch, for request: Request, in group: any GroupReplica) throws -> [UInt8] {
        let snapshot = needsDryRun(effects, in: group) ? try group.snapshot() : nil
        defer { snapshot?.close() }
        let sizes = try snapshot.map { try expansions(of: effects, request, GroupReader(group.layout, in: $0)) }
        return try reserveEntry(effects, for: request, expansions: sizes, in: group)
    }

    func releaseSpace(of request: Request) {
        guard request.reservedBytes > 0 else { return }
        group?.space.withLedger { $0.release(exchange(&request.reservedBytes, with: 0)) }
    }

    /// Redis clients do not retry, and in cluster mode no forwarder does it for them. Returns false if it cannot wait.
    func retriesAfterMeasurement(_ request: Request, _ error: KvError) -> Bool {
        guard error.message == KvError.diskBusy.message else { return false }
        let waited = (host.nanoseconds - request.start) / 1_000_000
        guard request.waitsForSpace, request.routing == .direct, waited < Self.spaceWaitMax, !request.caller.isGone
        else { return false }
        host.after(milliseconds: UInt64(error.retryAfterMilliseconds) + waited / 2) { [self] in
            var submission = newSubmission()
            _ = route(request, in: &submission)
            submit(&submission)
        }
        return true
    }

    /// The error for a write that exceeded its allowance.
    func error(lacking size: WriteSize) -> KvError {
        guard group?.space.withLedger({ $0.fitsAlone(size) }) == true else {
            group?.space.withLedger { $0.noteRefusal(of: size) }
            return .diskFull
        }
        // Every replica executes each attempt, so a large write waits longer: 16 ms per MiB.
        var error = KvError.diskBusy
        error.retryAfterMilliseconds += .init(size.bytes >> 16)
        return error
    }

    // MARK: - Before cluster version 4

    /// A dry run doubles the work, so with ample space only copies get one.
    func needsDryRun(_ batch: CommandBatch, in group: any GroupReplica) -> Bool {
        guard !supports(.writeAllowances) else { return false }
        let isAmple = group.space.withLedger { $0.budgetBytes >= SpaceReport.ampleBytes }
        return (0..<batch.count).contains { isAmple ? batch[$0].copiesKeys : batch[$0].mayExpand }
    }

    func proposeAfterDryRun(_ batch: CommandBatch, for request: Request, to group: any GroupReplica) {
        group.read { [self] view in
            guard let view else { return reroute(request, after: group.isLeader ? .overloaded : group.notLeader()) }
            guard !request.caller.isGone else { return reply(to: request, .failed(.dropped)) }
            do throws(EngineError) {
                let sizes = try expansions(of: batch, request, GroupReader(group.layout, in: view))
                var submission = newSubmission()
                _ = propose(request, to: group, expansions: sizes, in: &submission)
                submit(&submission)
            } catch {
                reroute(request, after: group.unreadable(error))
            }
        }
    }

    private func expansions(of batch: CommandBatch, _ request: Request, _ reader: GroupReader) throws(EngineError)
        -> [WriteSize]
    {
        try reader.expansions(
            of: batch, shardCount: try routes.shardCount(in: reader) ?? 1, hasSession: request.session != nil)
    }
}
