internal import FlotillaPipeline
internal import Keyspace

/// Pauses of a gateway, and the invariant that it then sends no write whose client has closed or whose deadline has passed.
extension World {
    private struct GatewayPause {
        let node: Int
        let end: UInt64
        /// It outlasts the deadline of every write.
        let isLong: Bool
    }

    var pausesGateways: Bool { options.pausesOften || options.seed % 3 == 0 && initialVersion.supports(.managedHosts) }

    private mutating func planPause(of node: Int) -> GatewayPause? {
        let isLong = options.pausesOften && chance(40)
        let end = now + (isLong ? 10_300 : 2_300) + delay(1_000)
        guard end < options.faultyTime, faults < options.faultsMax, nodes[node].pausedUntil <= now else { return nil }
        return GatewayPause(node: node, end: end, isLong: isLong)
    }

    mutating func pauseGateway() {
        guard let node = groups[.controller].nodes.randomElement(using: &random), let pause = planPause(of: node)
        else { return }
        let first = redis.connections.count
        for _ in 0..<4 { connect(to: node, isProxy: true) }
        var abandoned: [[UInt8]] = []
        for connection in redis.connections[first...] {
            connection.isScripted = true
            let (givesUp, isHalf) = (chance(pause.isLong ? 25 : 75), chance(50))
            for _ in 0..<pick([1, 2, 3]) {
                let key = "{r\(pick([0, 1]))}late<\(redis.history.nextID)>"
                send([["SET", key, "x"]], on: connection)
                if givesUp || pause.isLong { abandoned.append(Array(key.utf8)) }
                // The pause finds a write in the socket, in a queue, behind another write, or between two attempts.
                let count = connection.inFlight.count
                after(delay(12), on: node) { try $0.serve(connection: connection.number, receiving: count) }
            }
            // The gateway reads the close a little after the commands.
            after(pause.end - now + (givesUp ? delay(50) : 1_500), on: node) {
                try $0.close(connection, onlyInput: isHalf)
            }
        }
        after(delay(10), on: node) { [abandoned, planned = now] world in
            // Another fault may have delayed it.
            if world.now < planned + 100 { world.start(pause, abandoning: abandoned) }
        }
    }

    /// The gateway's `MergeQueue` waits for more commands.
    mutating func noteHeldBatch(on node: Int) {
        report.redis[.heldBatches] += 1
        guard pausesGateways, nodes[node].group == .controller, chance(40), let pause = planPause(of: node) else {
            return
        }
        let writes = redis.connections.flatMap { connection -> [Int] in
            guard connection.host.index == node, connection.host.isAlive, let closesAt = connection.closesAt,
                closesAt <= pause.end || pause.isLong
            else { return [] }
            let commands = connection.outstanding.compactMap { $0 }.map { ($0, redis.history.lastCommand($0).first) }
            // A batch with a pop is retried until its outcome is known.
            return commands.contains { $1 == "LPOP" } ? [] : commands.filter { $1 == "SET" }.map { $0.0 }
        }
        report.redis[.pausesWithHeldBatch] += 1
        start(pause, abandoning: writes.map { Array("<\($0)>".utf8) })
    }

    private mutating func start(_ pause: GatewayPause, abandoning keys: [[UInt8]]) {
        note(pause.node, "pause until \(pause.end), while its Redis clients give up")
        nodes[pause.node].pausedUntil = pause.end
        let resume: Event = .redis { world in
            // Another fault may have ended the pause.
            guard world.nodes[pause.node].pausedUntil == pause.end else { return }
            world.redis.abandonedKeys += keys
            world.report.redis[.abandonedWrites] += keys.count
            if pause.isLong { world.report.redis[.longPauses] += 1 }
        }
        queue.schedule(resume, at: pause.end - 1)
    }

    /// An attempt that has left before the pause cannot be recalled, so the invariant is about sending.
    func checkIsNotLate(_ request: KvRequest, from client: WorldClient) throws {
        guard !redis.abandonedKeys.isEmpty, gateway(of: client.number) != nil else { return }
        let bytes: [UInt8] =
            switch request.body {
            case .batch(let bytes, _), .operation(.write(let bytes, _, _)): bytes
            case .operation(.transact(let transaction, _)): transaction.steps.flatMap { $0.key }
            default: []
            }
        guard let key = redis.abandonedKeys.first(where: { bytes.contains($0) }) else { return }
        try violate("after a pause, a gateway writes \(String(decoding: key, as: UTF8.self)) too late")
    }

    /// The gateway whose forwarder handles the event.
    func gateway(of event: Event) -> Int? {
        switch event {
        case .streamSends(let stream), .streamAlarm(let stream), .streamBreaks(let stream): gateway(of: stream.client)
        case .attemptEnds(let client, _, _, _): gateway(of: client)
        case .answer(let answer): if case .stream(let stream) = answer.asker { gateway(of: stream.client) } else { nil }
        default: nil
        }
    }

    private func gateway(of client: Int) -> Int? {
        let place = clients[client].place
        return nodes.indices.contains(place) && nodes[place].group == .controller ? place : nil
    }

    mutating func tickPauseDetector(of node: Int) {
        after(PauseDetector.tickMilliseconds, on: node) { $0.tickPauseDetector(of: node) }
        if let host = nodes[node].frontEnd?.host { host.pauses.tick(now: host.nanoseconds) }
    }
}
