internal import FlotillaPipeline
internal import Keyspace

/// A gateway that is paused while its clients give up, and the invariant that it sends none of their writes afterwards.
extension World {
    mutating func pauseGateway() {
        let resumesAt = now + 2_300 + delay(1_000)
        guard resumesAt < options.faultyTime, faults < options.faultsMax,
            let node = groups[.controller].nodes.randomElement(using: &random), nodes[node].pausedUntil <= now
        else { return }
        let first = redis.connections.count
        for _ in 0..<4 { connect(to: node, isProxy: true) }
        var abandoned: [[UInt8]] = []
        for connection in redis.connections[first...] {
            connection.isScripted = true
            let (givesUp, isHalf) = (chance(75), chance(50))
            for _ in 0..<pick([1, 1, 3]) {
                let key = "{r\(pick([0, 1]))}late<\(redis.history.nextID)>"
                send([["SET", key, "x"]], on: connection)
                if givesUp { abandoned.append(Array(key.utf8)) }
            }
            // The pause finds a write in the socket, in a queue, or between two attempts.
            after(delay(12), on: node) { try $0.serve(connection: connection.number, receiving: .max) }
            // The gateway reads the close a little after the commands.
            after(resumesAt - now + (givesUp ? delay(50) : 1_500), on: node) {
                try $0.close(connection, onlyInput: isHalf)
            }
        }
        after(delay(10), on: node) { [abandoned] world in
            guard world.now + 2_200 < resumesAt else { return }
            world.note(node, "pause until \(resumesAt), while its Redis clients give up")
            world.nodes[node].pausedUntil = resumesAt
            world.queue.schedule(.redis { $0.noteAbandoned(abandoned, on: node) }, at: resumesAt - 1)
        }
    }

    private mutating func noteAbandoned(_ keys: [[UInt8]], on node: Int) {
        // Another fault may have ended the pause.
        guard nodes[node].pausedUntil == now + 1 else { return }
        redis.abandonedKeys += keys
        report.redis[.abandonedWrites] += keys.count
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
        try violate("after a pause, a gateway writes \(String(decoding: key, as: UTF8.self)) for a closed connection")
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
