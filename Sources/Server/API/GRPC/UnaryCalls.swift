internal import Bytes
internal import FlotillaPipeline
internal import Keyspace
internal import Synchronization
internal import Wire

/// Makes one frame of the unary calls that come in one turn of the event loop, over whichever connections.
final class UnaryCalls: Sendable {
    private struct Gathered {
        var calls: [KvUnaryCall?] = []
        /// Their ids are the places of their calls.
        var requests: [KvRequest] = []

        mutating func add(_ call: KvUnaryCall, _ request: consuming KvRequest) {
            request.id = UInt64(calls.count)
            calls.append(call)
            requests.append(request)
        }
    }

    /// Each call is let go of with its answer: another one may take long.
    private final class Reply: ResponseSink {
        private let calls: Mutex<[KvUnaryCall?]>

        init(_ calls: consuming [KvUnaryCall?]) { self.calls = Mutex(calls) }

        func send(_ response: KvResponse) { calls.withLock { $0[Int(response.id)].take() }?.answer(response) }
        func caller(of id: UInt64) -> Caller {
            guard let call = calls.withLock({ $0[Int(id)] }) else {
                invariantFailure("call \(id) already has its response")
            }
            return call.caller
        }

        func isFull(for id: UInt64) -> Bool { calls.withLock { $0[Int(id)] }?.isFull ?? false }
    }

    private let handler: any KvHandler
    private let gathered = Mutex(Gathered())

    init(_ handler: any KvHandler) { self.handler = handler }

    /// - Parameter bell: of the call's stream.
    func add(_ call: KvUnaryCall, _ request: KvRequest, _ bell: StreamBell) {
        let isFirst = gathered.withLock { gathered in
            gathered.add(call, request)
            return gathered.calls.count == 1
        }
        if isFirst { bell.afterReading { [self] in serve(gathered.withLock { exchange(&$0, with: Gathered()) }) } }
    }

    /// For a request that is counted until it is answered: what is kept of a frame stays until all of it is.
    func serveAlone(_ call: KvUnaryCall, _ request: KvRequest) {
        var one = Gathered()
        one.add(call, request)
        serve(one)
    }

    private func serve(_ frame: consuming Gathered) {
        handler.handle(frame.requests, reply: Reply(exchange(&frame.calls, with: [])))
    }
}
