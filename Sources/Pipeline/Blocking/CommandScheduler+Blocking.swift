internal import FlotillaDataModel
internal import FlotillaRESP
internal import Keyspace

extension CommandScheduler {
    package var isWaitingForElement: Bool { blocked?.call.hasWaited == true }

    /// Performs the next step of the blocking command.
    func advanceBlocked(_ event: BlockingCall.Event) {
        if case .wake = event, pipeline.work.isStopping { return advanceBlocked(.cancel) }
        guard case (var call, let number)? = blocked, let mailbox, let waits = pipeline.waits else { return }
        let client = call.client
        let step = call.handle(event) { waits.hasClients(aheadOf: client) }
        let post: @Sendable (BlockingCall.Event) -> Void = { mailbox.add(.blocking(client.id, $0)) }
        blocked?.call = call
        switch step {
        case .wait: waits.skip(client.id)
        case .pause(let milliseconds): delegate?.setTimer(milliseconds: milliseconds) { post(.timer) }
        case .attempt(let isFirst):
            // A forwarded attempt has a session, so it survives a lost response. In cluster mode, only the first attempt
            // is redirected.
            if client.queue != nil { noteConsumption() }
            let transaction = Transaction([isFirst ? call.command : call.command.naming(client: client.id)])
            let forwards = isFirst ? isProxy || pipeline.leads(transaction) : pipeline.routes.map != nil
            let attempt = BlockingAttempt(
                pipeline: pipeline, transaction: transaction, caller: caller, forwards: forwards
            ) { post(.attempted($0)) }
            waits.execute(attempt, of: client.id)
        case .register:
            delegate?.setTimer(milliseconds: call.deadline.map { $0 - min($0, waits.now) }) { post(.timer) }
            waits.begin(client, since: call.start) { post(.wake) }
        case .rearm: waits.wakeAgain(client.id)
        case .finish(let result):
            endBlocked()
            // Waiting for an element is not latency.
            replies[number].command?.start = pipeline.host.nanoseconds
            if let result { return complete(number, slot: Slot.of(call.command.key), result) }
            if call.isCancelled { isEnding = true }
            // As in Redis, a shutdown does not look like a timeout.
            if call.isCancelled, pipeline.work.isStopping { replies[number].isMuted = true }
            replies.finish(number, .nullArray)
        }
    }

    private func endBlocked() {
        guard let call = blocked.take()?.call else { return }
        delegate?.setTimer(milliseconds: nil) {}
        pipeline.waits?.end(call.client.id)
    }
}
