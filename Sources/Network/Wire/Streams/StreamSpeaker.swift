public import Bytes
public import GRPCCore
internal import NIOCore
internal import Synchronization

/// Whoever speaks over a gRPC stream of a `StreamConnection`. All of it is called on the stream's event loop, which must not wait.
public protocol StreamSpeaker: AnyObject, Sendable {
    /// The stream is there. Who has something to say, listens again or has come to its status, rings.
    func begin(_ bell: StreamBell)
    /// A whole message has come.
    func receive(_ message: UnsafeRawBufferPointer) throws
    /// Nothing more comes: the other side has ended (a server: with this failure), or what it said can't be taken.
    func heardAll(_ failure: RPCError?)
    /// While false, nothing more is read; in a client, no more than the window lets come.
    var listens: Bool { get }
    /// Appends the next message. False: there is nothing to say now.
    func speak(into message: inout ByteWriter) -> Bool
    /// All is said. In a server the call ends so; in a client a failure cancels it.
    var status: CallStatus? { get }
    /// The stream is gone.
    func end()
}

extension StreamSpeaker {
    public var listens: Bool { true }
    public var status: CallStatus? { nil }
    public func heardAll(_ failure: RPCError?) {}
}

/// Counts what a server's stream holds.
package protocol StreamBudget: AnyObject {
    /// The client may leave responses unread for any time. Otherwise the call is cancelled after about 30 s.
    var allowsSlowReader: Bool { get }
    /// A long message begins. Throws if there is no room for it.
    func admit(_ bytes: Int) throws(RPCError)
    /// Counts bytes for as long as somebody has what is returned.
    func hold(_ bytes: Int) -> any Sendable
    func close()
}

/// Has a stream look at what its speaker has to say. Any thread may ring, as often as it likes: the stream looks once for
/// all that rang before.
public final class StreamBell: Sendable {
    private let isRung = Atomic(false)
    let eventLoop: any EventLoop
    private let stream: MessageStream

    /// It holds the stream, which lets go of it at its end.
    init(of stream: MessageStream, on eventLoop: any EventLoop) {
        self.stream = stream
        self.eventLoop = eventLoop
    }

    /// The stream looks later, never at once: who rings may hold locks.
    public func ring() {
        guard !isRung.exchange(true, ordering: .acquiringAndReleasing) else { return }
        if eventLoop.inEventLoop { stream.wake() } else { eventLoop.execute { [stream] in stream.wake() } }
    }

    /// Has the stream's event loop do something once it has read what has come, over all its connections.
    package func afterReading(_ job: @escaping @Sendable () -> Void) { eventLoop.execute(job) }

    /// Sends the response headers after the next `ring`, without waiting for a message. Call it on the event loop.
    package func sendHeaders() { stream.greets = true }

    /// Before a look: what comes during it is looked at again.
    func reset() { isRung.store(false, ordering: .sequentiallyConsistent) }
}
