internal import GRPCCore
package import Keyspace
internal import Wire

extension StatusClient {
    /// Returns the status of a node's compaction. With `start`, it first starts one unless one is running.
    package func compaction(of gid: GroupID, at address: String, start: Bool = false) async throws(ClientError)
        -> CompactionStatus
    {
        var request: Flotilla_V1_CompactionRequest = Flotilla_V1_CompactionRequest()
        request.gid = gid.rawValue
        let status: CompactionStatus? = try await call(address, timeout: .seconds(10)) {
            [request] connection, options in
            let client: Flotilla_V1_Status.Client<Connection.Transport> = .init(wrapping: connection)
            do {
                if start { return CompactionStatus(try await client.compact(request, options: options)) }
                return CompactionStatus(try await client.getCompaction(request, options: options))
            } catch let error as RPCError where error.code == .unimplemented {
                return nil
            }
        }
        guard let status else {
            throw ClientError(
                .failedPrecondition, "the node at \(address) runs a release without compaction; upgrade it")
        }
        return status
    }
}
