internal import FoundationEssentials

/// What a server may hold for others at once at its gRPC port: requests that are on their way in, until they are
/// answered, and answers until they have left. It counts what was sent; with the copies that are made of it on its way
/// the process takes two to three times as much.
public final class MemoryBudget: Sendable {
    /// What a stream that isn't read may still bring: HTTP/2's window, which its client was promised.
    public static let windowBytes = 1 << 20
    /// A connection may hold a fourth.
    private static let connectionShare = 4
    /// A session may always have the largest request in its stream, another one coming, and what it is being served.
    private static let connectionBytesMin = 96 << 20
    /// Of the machine's memory.
    private static let defaultShare = 8
    private static let defaultBytesMax = 4 << 30
    /// Lets a client and a peer each have several of their largest messages in flight.
    public static let bytesMin = 256 << 20

    public let bytes: Int
    /// Keys and values.
    public let clients: MemoryLedger
    /// A fourth is kept for what nodes and operators say: clients can't silence Raft, nor hide how the node is.
    public let peers: MemoryLedger
    /// Unsent watch responses. They get another quarter beyond `bytes`, so slow watchers take nothing from requests.
    public let watchers: MemoryLedger

    /// - Parameter bytes: `nil`: a share of the machine's memory.
    public convenience init(bytes: Int? = nil) {
        self.init(exactly: max(bytes ?? Self.defaultBytes(ofMachine: Self.machineBytes), Self.bytesMin))
    }

    package init(exactly bytes: Int) {
        self.bytes = bytes
        let ofPeers = bytes / 4
        clients = Self.ledger(bytes - ofPeers)
        peers = Self.ledger(ofPeers)
        watchers = Self.ledger(bytes / 4)
    }

    public var held: Int { clients.held + peers.held }

    private static func ledger(_ bytes: Int) -> MemoryLedger {
        MemoryLedger(
            MemoryAccount(bytesMax: bytes, holderBytesMax: max(bytes / connectionShare, connectionBytesMin)))
    }

    package static func defaultBytes(ofMachine bytes: Int) -> Int {
        min(max(bytes / defaultShare, bytesMin), defaultBytesMax)
    }

    /// What the machine has, or the container.
    package static var machineBytes: Int {
        let machine = Int(clamping: ProcessInfo.processInfo.physicalMemory)
        return min(machine, CgroupLimits().memoryBytes ?? machine)
    }
}
