internal import Bytes
internal import FlotillaTLS
internal import Keyspace
internal import Logging
internal import RaftLog
internal import Synchronization
internal import Wire

/// The outgoing Raft streams of a process: one for each peer address, opened when first needed, reopened when
/// lost. What doesn't fit into a link's queue is dropped; Raft sends again.
final class PeerLinks: Sendable {
    /// Between tries, in milliseconds.
    private static let pauseMin: UInt64 = 10
    private static let pauseMax: UInt64 = 1_000

    private struct Link {
        var speaker: RaftSpeaker
        var task: Task<Void, Never>
    }

    static var loopCount: Int { EventLoops.count }
    /// Runs a job on one of the event loops, always the same.
    let loop: @Sendable (@escaping @Sendable () -> Void) -> Void = EventLoops.next().execute

    private let gid: GroupID
    private let ownAddress: String
    private let security: OutgoingSecurity
    private let log: Logger
    private let clusterID = Mutex<[UInt8]>([])
    private let links = Mutex<[String: Link]>([:])
    private let lost = Mutex<(@Sendable (String) -> Void)?>(nil)

    init(gid: GroupID, ownAddress: String, security: OutgoingSecurity, log: Logger) {
        self.gid = gid
        self.ownAddress = ownAddress
        self.security = security
        self.log = log
    }

    func setCluster(_ id: [UInt8]) { clusterID.withLock { $0 = id } }

    /// `body` is called with the address when a stream to a peer is gone, on the stream's event loop.
    func followLosses(_ body: @escaping @Sendable (String) -> Void) { lost.withLock { $0 = body } }

    func send(_ message: Message, to address: String) {
        let speaker = links.withLock { links -> RaftSpeaker in
            if let link = links[address] { return link.speaker }
            let speaker = RaftSpeaker(gid: gid, ownAddress: ownAddress) { [weak self] in
                self?.clusterID.withLock { $0 } ?? []
            } lost: { [weak self] in
                self?.lost.withLock { $0 }?(address)
            }
            links[address] = Link(speaker: speaker, task: Task { [weak self] in await self?.run(address, speaker) })
            return speaker
        }
        speaker.send(message)
    }

    private func run(_ address: String, _ speaker: RaftSpeaker) async {
        guard let endpoint = Address(toCall: address) else {
            log.error(
                "a member has the invalid address \"\(address)\"; an address is HOST:PORT")
            return
        }
        var pause = Self.pauseMin
        while !Task.isCancelled {
            let start = ContinuousClock.now
            // Whatever ends it, it is tried again.
            await speaker.call(CallPath.raft, at: endpoint, security: security)
            // A stream that has lasted is opened anew at once, so that a leader can say that it lives.
            pause = ContinuousClock.now - start > .seconds(1) ? Self.pauseMin : min(Self.pauseMax, pause * 2)
            try? await Task.sleep(for: .milliseconds(pause))
            // What waited through the pause is old news; Raft will say it again.
            speaker.forget()
        }
    }

    func stop() {
        for link in links.withLock({ links in
            defer { links = [:] }
            return Array(links.values)
        }) {
            link.task.cancel()
        }
    }
}

/// Sends the messages for one peer, over one stream after the other.
private final class RaftSpeaker: StreamSpeaker {
    private static let queueMax = 16_384
    private static let queueBytesMax = 64 << 20

    private struct State {
        var packer: EnvelopePacker
        var bell: StreamBell?
        /// Between calls only its room.
        var drained: [Message] = []
    }

    private let queue = Outbox<Message>(countMax: queueMax, bytesMax: queueBytesMax)
    private let state: Mutex<State>
    private let gid: GroupID
    private let ownAddress: String
    private let clusterID: @Sendable () -> [UInt8]
    private let lost: @Sendable () -> Void

    init(
        gid: GroupID, ownAddress: String, clusterID: @escaping @Sendable () -> [UInt8],
        lost: @escaping @Sendable () -> Void
    ) {
        self.gid = gid
        self.ownAddress = ownAddress
        self.clusterID = clusterID
        self.lost = lost
        state = Mutex(State(packer: EnvelopePacker(gid: gid)))
    }

    func send(_ message: Message) {
        guard queue.push(message, bytes: message.approximateBytes) else { return }
        state.withLock { $0.bell }?.ring()
    }

    func forget() {
        queue.removeAll()
        state.withLock { $0.packer = EnvelopePacker(gid: gid) }
    }

    func begin(_ bell: StreamBell) { state.withLock { $0.bell = bell } }

    /// Acknowledgements are not sent.
    func receive(_ message: UnsafeRawBufferPointer) {}

    func speak(into message: inout ByteWriter) -> Bool {
        let isFilled = state.withLock { state in
            // A long message is on its way in pieces: what has come meanwhile passes.
            queue.drain(into: &state.drained)
            for message in state.drained { state.packer.add(message) }
            state.drained.recycle()
            return state.packer.fill(&message)
        }
        guard isFilled else { return false }
        RaftFrame.Sender(clusterID: clusterID(), address: ownAddress).append(to: &message)
        return true
    }

    func end() {
        state.withLock { $0.bell = nil }
        lost()
    }
}
