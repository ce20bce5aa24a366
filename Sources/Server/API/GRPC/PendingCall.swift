internal import Bytes
internal import GRPCCore
internal import Keyspace
internal import Synchronization
internal import Wire

/// A call whose password is being checked. It reads no message until `resolve` provides the real handler.
final class PendingCall: StreamSpeaker {
    private struct State {
        var bell: StreamBell?
        var handler: (any StreamSpeaker)?
        var refusal: RPCError?
        /// The argument of a `heardAll` that came before the handler.
        var inputEnd: RPCError??
    }

    private let state: Mutex<State> = Mutex(State())

    private var handler: (any StreamSpeaker)? { state.withLock { $0.handler } }

    /// Call it on the event loop, after `begin`. It does nothing if the stream has ended.
    func resolve(_ makeHandler: () throws(KvError) -> StreamCall) {
        guard let bell = state.withLock({ $0.bell }) else { return }
        do {
            let call: StreamCall = try makeHandler()
            let handler: any StreamSpeaker = call.speaker
            if call.greets { bell.sendHeaders() }
            state.withLock { $0.handler = handler }
            handler.begin(bell)
            if let failure = state.withLock({ $0.inputEnd }) { handler.heardAll(failure) }
        } catch {
            state.withLock { $0.refusal = RPCError(error) }
        }
        bell.ring()
    }

    func begin(_ bell: StreamBell) { state.withLock { $0.bell = bell } }

    var listens: Bool { handler?.listens ?? false }

    func receive(_ message: UnsafeRawBufferPointer) throws { try handler?.receive(message) }

    func heardAll(_ failure: RPCError?) {
        if let handler { handler.heardAll(failure) } else { state.withLock { $0.inputEnd = .some(failure) } }
    }

    func speak(into message: inout ByteWriter) -> Bool { handler?.speak(into: &message) ?? false }

    var status: CallStatus? { handler?.status ?? state.withLock { $0.refusal.map(CallStatus.failed) } }

    func end() {
        state.withLock { $0.bell = nil }
        handler?.end()
    }
}
