package import GRPCCore

extension Connection {
    /// A unary call with encoded messages and no timeout. It avoids the tasks that `GRPCClient` starts for each call.
    package func call(_ method: MethodDescriptor, _ request: [UInt8]) async throws -> [UInt8] {
        try await transport.withStream(descriptor: method, options: .defaults) { stream, _ in
            try await stream.outbound.write(.metadata([:]))
            try await stream.outbound.write(.message(request))
            await stream.outbound.finish()
            var response: [UInt8] = []
            for try await part in stream.inbound {
                if case .message(let message) = part { response = message }
                if case .status(let status, _) = part, let error = RPCError(status: status) { throw error }
            }
            return response
        }
    }
}
