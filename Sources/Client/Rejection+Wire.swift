internal import FlotillaClientCore
internal import GRPCCore
internal import Wire

extension Rejection {
    /// `nil` if the call failed for another reason.
    ///
    /// - Parameter isSession: a session can be denied after it has executed requests.
    init?(_ error: any Error, isSession: Bool = false) {
        guard let error = error as? RPCError, error.isHandshakeFailure || error.isDenial else { return nil }
        self =
            error.isDenial
            ? .denied(error.message, mayHaveRun: isSession && !error.isTrailersOnly) : .handshake(error.message)
    }
}
