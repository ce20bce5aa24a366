internal import GRPCCore

/// The encoded responses of a server-streaming call. It needs no task, and cancels the call when it is released.
package final class ResponseStream {
    private let call: OutgoingCall
    private var parts: OutgoingCall.Answers.Iterator

    /// - Parameter sink: receives the responses instead of `next`, on the event loop.
    package init(
        _ path: String, _ request: [UInt8], over connection: Connection,
        sink: (@Sendable (UnsafeRawBufferPointer) throws -> Void)? = nil
    ) async {
        call = connection.transport.newCall(path, sink: sink)
        parts = OutgoingCall.Answers(call: call).makeAsyncIterator()
        // `next` reports why a write has failed.
        try? await call.write(contentsOf: [.message(request), .metadata([:])])
        call.finish()
    }

    deinit { call.cancel() }

    func cancel() { call.cancel() }

    /// Returns `nil` after the last response, or throws the call's `RPCError`.
    package func next() async throws -> [UInt8]? {
        while let part = try await parts.next() {
            if case .message(let message) = part { return message }
            if case .status(let status, let metadata) = part, let code = RPCError.Code(status.code) {
                throw RPCError(code: code, message: status.message, metadata: metadata)
            }
        }
        return nil
    }
}
