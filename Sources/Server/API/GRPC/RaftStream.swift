internal import Bytes
internal import FlotillaListeners
internal import GRPCCore
internal import RaftLog
internal import Synchronization
internal import Wire

/// The Raft messages that one node sends to this one. Nothing is said in return.
final class RaftStream<Machine: StateMachine>: StreamSpeaker {
    private let node: Node<Machine>
    private let account: StreamAccount
    private let state = Mutex(RaftStreamState())

    init(_ node: Node<Machine>, _ account: StreamAccount) {
        self.node = node
        self.account = account
    }

    var status: CallStatus? { state.withLock { $0.status } }

    func begin(_ bell: StreamBell) { state.withLock { $0.bell = bell } }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        let lease = account.takeMessage()
        var messages: [Message] = []
        let sender: RaftFrame.Sender
        do throws(CodingError) { sender = try unpack(message, lease, to: &messages) } catch {
            throw RPCError(code: .invalidArgument, message: error.description)
        }
        guard node.isOfOwnCluster(sender.clusterID) else {
            throw RPCError(code: .failedPrecondition, message: "this node belongs to another cluster")
        }
        node.receive(messages, from: sender.address)
        messages.recycle(bytesMax: 4 << 10)
        state.withLock { swap(&$0.room, &messages) }
    }

    private func unpack(
        _ frame: UnsafeRawBufferPointer, _ lease: MemoryLease?, to messages: inout [Message]
    ) throws(CodingError) -> RaftFrame.Sender {
        try state.withLock { (state) throws(CodingError) in
            if let lease { state.leases.append(lease) }
            swap(&state.room, &messages)
            try state.unpacker.unpack(frame, gid: node.options.gid, to: &messages)
            if !state.unpacker.isUnfinished { state.leases = [] }
            if let last = messages.last { state.sender = last.from }
            return state.unpacker.sender
        }
    }

    func heardAll(_ failure: RPCError?) {
        state.withLock { state in
            state.status = CallStatus(failure)
            return state.bell
        }?.ring()
    }

    func speak(into message: inout ByteWriter) -> Bool { false }

    func end() {
        let sender = state.withLock { state in
            (state.leases, state.bell) = ([], nil)
            return state.sender
        }
        if let sender { node.lostTouch(with: sender) }
    }
}

/// Within the class it would be generic.
private struct RaftStreamState {
    var unpacker = EnvelopeUnpacker()
    /// Pieces are held until their message is whole.
    var leases: [MemoryLease] = []
    /// For the messages of a frame.
    var room: [Message] = []
    var status: CallStatus?
    var bell: StreamBell?
    var sender: ReplicaID?
}
