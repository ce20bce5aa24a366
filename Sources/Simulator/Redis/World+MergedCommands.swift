internal import FlotillaDataModel
internal import FlotillaPipeline
internal import FlotillaRESP
internal import Keyspace
internal import RaftLog

/// Clients whose small commands reach one node in the same turn, and clients that `WATCH` the key which they write.
extension World {
    private static let watchedKey: String = "{r0}w"

    mutating func sendSimultaneousCommands(to node: Int) {
        let first = redis.connections.count
        // A log that replicates one entry per message would not work off their pops and retries in time.
        let arePrompt = chance(options.pausesOften ? 70 : 20) && knobs.driver.core.appendBytesMax > 120
        for _ in 0..<(arePrompt ? 12 : 2) + delay(4) { connect(to: node, isProxy: true) }
        let connections = Array(redis.connections[first...])
        for connection in connections {
            connection.isScripted = true
            // Some clients outlast a short pause of the gateway.
            let lifetime = arePrompt && chance(20) ? 4_500 : 200 + delay(900)
            connection.closesAt = now + lifetime
            after(lifetime, on: node) { try $0.close(connection, onlyInput: true) }
        }
        for connection in connections.dropFirst() {
            connection.promptCommands = arePrompt ? 3 : 0
            for _ in 0..<pick([1, 1, 1, 2]) { sendSmallCommand(on: connection) }
            if chance(15) { after(delay(25), on: node) { try $0.close(connection, onlyInput: false) } }
        }
        if let watcher = connections.first { send("WATCH @w", isWrite: false, on: watcher) }
        after(delay(4), on: node) { world in
            for connection in connections { try world.serve(connection: connection.number, receiving: .max) }
        }
    }

    /// Call it after each turn of a connection.
    mutating func sendPromptCommand(on connection: SimulatedConnection) {
        guard connection.promptCommands > 0, connection.outstanding.isEmpty, connection.state == .open else { return }
        sendSmallCommand(on: connection)
        connection.promptCommands -= 1
        after(chance(70) ? 0 : pick([1, 1, 3]), on: connection.host.index) {
            try $0.serve(connection: connection.number, receiving: .max)
        }
    }

    private mutating func sendSmallCommand(on connection: SimulatedConnection) {
        let id = redis.history.nextID
        // Only a large batch of one kind is awaited.
        switch connection.promptCommands > 0 && chance(85) ? 1 : delay(8) {
        case 1, 2: send("SET @w <\(id)>", isWrite: true, on: connection)
        case 3: send("DEL @w", isWrite: true, on: connection)
        case 4: send("RPUSH @b <\(id)>", isWrite: true, on: connection)
        case 5:
            // The pop has no argument but its key to identify it in the log.
            let list = "{r0}q<\(id + 1)>"
            send([["SET", "{r0}t", "<\(id)>"], ["RPUSH", list, "x"]], on: connection)
            send([["LPOP", list]], on: connection)
        default: send(chance(50) ? "GET @w" : "LLEN @b", isWrite: false, on: connection)
        }
    }

    /// The transaction must abort if the key is written after the reply to `WATCH`.
    mutating func sendGuardedWrite(on connection: SimulatedConnection) {
        let position = redis.history.position
        after(delay(60), on: connection.host.index) { world in
            guard connection.state == .open else { return }
            let id = world.redis.history.nextID
            world.send([["SET", "{r0}t", "<\(id)>"], ["GET", Self.watchedKey]], on: connection)
            world.redis.history.requireUnchanged(Self.watchedKey, since: position, for: id)
            try world.serve(connection: connection.number, receiving: .max)
        }
    }
}
