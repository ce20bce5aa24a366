package import FlotillaPipeline
package import GRPCCore
internal import Keyspace
internal import Wire

/// The Kv service over a handler.
package struct KvService: RegistrableRPCService {
    /// Requests of one session that are not answered yet; beyond this the session isn't read on.
    package static let outstandingMax = KvFrames.requestsMax
    /// Bytes of answers that wait for a slow client; beyond this too.
    static let outstandingBytesMax = 16 << 20
    /// Bytes of requests that are being served; beyond this too.
    static let servingBytesMax = 8 << 20
    let handler: any KvHandler

    package init(handler: any KvHandler) { self.handler = handler }

    /// None: both are served on the event loop, by `KvStream` and `KvUnaryCall`.
    package func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {}

    static func unknownOperation(_ id: UInt64) -> KvResponse {
        KvResponse(id: id, .unknownOperation)
    }
}
