/// Who gets how many of a process's file descriptors. The engine and the peers come first: a client that isn't let in
/// tries again, an engine that can't open a file stops its node. Pure.
public struct DescriptorBudget: Equatable, Sendable {
    /// The least that is reserved for an engine. See `engineShare`.
    public static let engineMax = 512
    /// Logs, files of exports and files that are being removed, calls and streams to peers, timers and event loops, and
    /// what the system's libraries open for a moment; libdispatch traps if it gets none.
    public static let reserve = 128
    /// More connections than this cost more memory than they are worth.
    public static let grpcMax = 4_096
    public static let httpMax = 1_024
    /// Of Redis' clients, which keep many connections and little on each. Redis itself takes 10,000; those that are idle make
    /// room for others from three quarters of it on.
    public static let redisMax = 14_000
    /// Below this a server can't be watched any more.
    public static let least = 16

    /// Connections of clients and peers to the gRPC port.
    public var grpc: Int
    /// Connections to the HTTP port.
    public var http: Int
    /// Connections of Redis' clients.
    public var redis = 0
    /// Too few for an engine at its largest and a hundred clients: people should hear of it.
    public var isTight: Bool

    public static let tightness =
        """
        the hard limit of open files (ulimit -Hn) is below \(engineMax + reserve + 128); raise it, or the engine \
        may run out of file descriptors
        """

    /// - Parameters:
    ///   - limit: descriptors that the process may have.
    ///   - servesRedis: they get what others leave, and at least half of what clients get.
    public init(limit: Int, servesRedis: Bool = false, engine: Int = engineMax) {
        isTight = limit < Self.engineMax + Self.reserve + 128
        let left = Self.left(of: limit, engine: max(engine, Self.engineMax))
        http = min(max(left / 4, Self.least), Self.httpMax)
        let clients = max(left - left / 4, Self.least)
        if servesRedis { redis = min(max(clients / 2, left - http - Self.grpcMax), Self.redisMax) }
        grpc = min(max(clients - redis, clients / 2), Self.grpcMax)
    }

    /// The engine also gets the descriptors that connections can never use.
    package static func engineShare(limit: Int) -> Int {
        min(max(limit - reserve - grpcMax - httpMax - redisMax, engineMax), 65_536)
    }

    /// Connections to the HTTP port of a process that has no engine and serves nothing else.
    public static func httpAlone(limit: Int) -> Int { min(max(left(of: limit, engine: 0), least), httpMax) }

    /// A limit that is too low for all of them is shared as well as it can be.
    private static func left(of limit: Int, engine: Int) -> Int { max(limit - engine - reserve, limit / 4) }
}
