internal import Engines
internal import FlotillaSharding
internal import FlotillaTransfer
internal import Keyspace
internal import RaftLog

/// Carries out what drivers say, as `ReplicaHost` and a node's transport do.
extension World {
    /// Puts an input into the inbox; a round takes it soon, perhaps with others.
    mutating func post(_ input: ReplicaShell.Input, to node: Int) {
        guard let shell = nodes[node].shell else { return }
        shell.post(input)
        guard !shell.isRoundScheduled else { return }
        shell.isRoundScheduled = true
        let wait = knobs.roundDelayMax == 0 ? 0 : UInt64.random(in: 0...knobs.roundDelayMax, using: &random)
        queue.schedule(.round(node: node, life: nodes[node].life), at: now + wait)
    }

    mutating func round(_ node: Int) throws {
        guard let shell = nodes[node].shell else { return }
        shell.isRoundScheduled = false
        observeClocks(node, shell)
        let allowed = shell.driver.core.unappliedBytesAllowed
        let held = shell.held.count
        let refusals = try shell.round(now: now, wall: wall(node), tickInterval: knobs.tickInterval) { effects in
            try carryOut(effects, shell, node)
        }
        if shell.driver.core.contradictsLeader { return try setAsideDivergedCopy(node) }
        if shell.driver.core.hasLostEntries { return try stopOutdatedCopy(node) }
        report.copyPauses = max(report.copyPauses, nodes[node].process?.throttle.pauseCount ?? 0)
        report.heldProposals += max(0, shell.held.count - held)
        // The group's own come in beside what clients have waiting.
        for case .proposal(let token?, .success) in shell.verdicts {
            guard nodes[node].waiters[token]?.isClient == true else { continue }
            try checkAdmission(node, shell, allowed: allowed)
        }
        try checkBounds(node, shell)
        for refusal in refusals {
            if refusal.isBusy { report.busy += 1 }
            try refuse(refusal.token, isBusy: refusal.isBusy, node)
        }
        try followMembers(node, shell)
        try followReplica(node, shell)
    }

    private mutating func carryOut(_ effects: ReplicaDriver.Effects, _ shell: ReplicaShell, _ node: Int) throws {
        try observe(node)
        if effects.isEmpty { return }
        for message in effects.messages {
            try checkPromise(message, node)
            send(message, from: node)
        }
        if let request = effects.write {
            shell.enqueue(request)
            // While a try is at the disk, and before the writes that follow it.
            let isTry = request.commands.first?.entry.index == shell.driver.core.applied + 1
            if isTry, lags(node), chance(95) { post(.staged, to: node) }
            beginWriting(node)
        }
        for token in effects.readyReads { try readIsReady(token, node) }
        if effects.isOutvoted {
            report.redis[.outvoted] += 1
            post(.handOver, to: node)
        }
        for token in effects.failedReads { try refuse(token, isBusy: false, node) }
        for token in effects.unknownProposals { try outcomeUnknown(token, node) }
        for needed in effects.neededEntries { try readEntries(node, needed.peer, needed.from, needed.through) }
        for member in effects.neededSnapshots { sendSnapshot(node, to: member) }
        for family in effects.discardedFamilies { try shell.engine.dropFamily(family) }
    }

    /// It has just found that it lacks a shard. Its disk is slow, so that entries are committed while it tries again.
    private func lags(_ node: Int) -> Bool {
        knobs.hasLaggards && !isCalm && nodes[node].waitedAt.map { now < $0 + 200 } ?? false
    }

    private mutating func beginWriting(_ node: Int) {
        guard let shell = nodes[node].shell, shell.beginWriting() else { return }
        let stall = lags(node) ? delay(80) : !isCalm && chance(1) ? UInt64.random(in: 100...1_200, using: &random) : 0
        queue.schedule(
            .written(node: node, life: nodes[node].life), at: now + delay(network.diskDelayMax) + stall)
    }

    /// The disk is done. Whoever proposed hears at once, the driver a little later.
    mutating func write(_ node: Int) throws {
        guard let shell = nodes[node].shell else { return }
        if nodes[node].fullUntil > now {
            // Tried again and again, as `ReplicaHost` does.
            shell.driver.isDiskFull = true
            return queue.schedule(.written(node: node, life: nodes[node].life), at: now + 200)
        }
        shell.driver.isDiskFull = false
        if nodes[node].failsNextSync {
            nodes[node].failsNextSync = false
            return try crash(node, powerFails: false, syncFails: true)
        }
        // Clients have their answers before this replica has written what came of it: a majority has it. Now and then the
        // process ends in between.
        if !isCalm, Int.random(in: 0..<300, using: &random) == 0 {
            for answer in try shell.answerAndLose().answers {
                if nodes[node].waiters[answer.token]?.isClient == true {
                    try answered(answer.token, answer.reply, node)
                }
            }
            note(node, "answers, and won't write it")
            return queue.schedule(
                .later(node: node, life: nodes[node].life) { try $0.crash(node, powerFails: $0.chance(50)) },
                at: now + delay(30))
        }
        let written = try shell.write()
        try noteApplied(written.applied, node)
        try checkVersion(node)
        try checkNotifications(on: node)
        for completion in written.completions { try completed(divergingResults(completion, on: node), node) }
        for answer in written.answers { try answered(answer.token, answer.reply, node) }
        for token in written.abandoned { try outcomeUnknown(token, node) }
        beginWriting(node)
    }

    private mutating func completed(_ completion: WriteCompletion, _ node: Int) throws {
        if let damage = completion.damage { try noticeDamage(node, damage) }
        if let name = completion.waitsFor {
            note(node, "waits for \(name)")
            let hasLagged = lags(node)
            nodes[node].waitedAt = now
            if !hasLagged, lags(node) { post(.staged, to: node) }
        }
        guard knobs.completionDelayMax > 0 else { return post(.completed(completion), to: node) }
        let wait = UInt64.random(in: 0...knobs.completionDelayMax, using: &random)
        nodes[node].completionsUntil = max(nodes[node].completionsUntil, now + wait)
        nodes[node].completions.append(completion)
        queue.schedule(.completed(node: node, life: nodes[node].life), at: nodes[node].completionsUntil)
    }

    /// Completions come late and in the order of the writes.
    mutating func completionArrives(_ node: Int) {
        guard !nodes[node].completions.isEmpty else { return }
        post(.completed(nodes[node].completions.removeFirst()), to: node)
    }

    private mutating func readEntries(_ node: Int, _ peer: ReplicaID, _ from: LogIndex, _ through: LogIndex) throws {
        guard let shell = nodes[node].shell else { return }
        let input: ReplicaShell.Input
        do throws(EngineError) {
            let view = try shell.engine.snapshot()
            defer { view.close() }
            let entries = try shell.layout.readEntries(
                from: from, through: through, bytesMax: knobs.driver.core.appendBytesMax, in: view)
            input = .entries(entries, to: peer)
        } catch {
            try noticeDamage(node, error)
            input = .entriesUnreadable(to: peer)
        }
        queue.schedule(.input(node: node, life: nodes[node].life, input), at: now + delay(network.diskDelayMax))
    }
}
