internal import FlotillaRESP

extension RedisClients {
    /// The state of a connection that changes between its commands.
    struct Activity: Equatable {
        var isBlocked: Bool = false
        var isReading: Bool = true
        /// Received, but not yet decoded.
        var inputBytes: Int = 0
        /// Written, but not yet accepted by the socket.
        var outputBytes: Int = 0
    }
}

extension RedisClients.Client {
    /// A line of `CLIENT LIST`, with the fields of Redis 7.0 in their order. Client libraries require all of them.
    ///
    /// The constant fields describe Redis's own buffers, client-side caching, and the descriptor, which NIO hides.
    func info(id: Int64, now: UInt64) -> String {
        func word(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
        func letters(_ conditions: KeyValuePairs<String, Bool>) -> String {
            conditions.filter { $0.value }.map { $0.key }.joined()
        }
        let flags = letters(["P": isSubscriber, "x": queued != nil, "b": activity.isBlocked, "r": isReadOnly])
        let totalBytes = activity.inputBytes + activity.outputBytes + subscriptions.bytes + (queued?.bytes ?? 0)
        return """
            id=\(id) addr=\(address) laddr=\(localAddress) fd=-1 name=\(word(name)) \
            age=\((now - min(now, since)) / 1_000) idle=\((now - min(now, heardAt)) / 1_000) \
            flags=\(flags.isEmpty ? "N" : flags) db=\(database) sub=\(subscriptions.channels) \
            psub=\(subscriptions.patterns) ssub=\(subscriptions.shardChannels) multi=\(queued?.commands ?? -1) \
            qbuf=\(activity.inputBytes) qbuf-free=0 argv-mem=0 multi-mem=\(queued?.bytes ?? 0) rbs=0 rbp=0 obl=0 oll=0 \
            omem=\(activity.outputBytes) tot-mem=\(totalBytes) \
            events=\(letters(["r": activity.isReading, "w": activity.outputBytes > 0])) \
            cmd=\(command.isEmpty ? "NULL" : command) user=\(user) redir=-1 resp=\(version) \
            lib-name=\(word(library.name)) lib-ver=\(word(library.version))

            """
    }
}
