internal import FlotillaSharding
internal import FlotillaTransfer
internal import FoundationEssentials
internal import GRPCCore
internal import Keyspace
internal import RaftLog
internal import Wire

/// The Consistency service of a shard group's node.
struct ConsistencyService: Flotilla_V1_Consistency.SimpleServiceProtocol {
    let comparer: ReplicaComparer

    func check(request: Flotilla_V1_CheckRequest, context: ServerContext) async throws -> Flotilla_V1_CheckResponse {
        try comparer.node.check(Party(request.party))
        let pass: ConsistencyPass = try await comparer.check(trustsOwnCopy: request.trustOwnCopy)
        var response: Flotilla_V1_CheckResponse = Flotilla_V1_CheckResponse()
        response.unchecked = pass.silent.sorted().map(\.rawValue)
        for (scope, mismatch) in pass.mismatches.sorted(by: { $0.key < $1.key }) {
            var wire: Flotilla_V1_CheckResponse.Mismatch = Flotilla_V1_CheckResponse.Mismatch()
            (wire.scope, wire.outvoted) = (scope.name, mismatch.outvoted.map(\.rawValue))
            response.mismatches.append(wire)
        }
        return response
    }

    func checkpoint(
        request: Flotilla_V1_CheckpointRequest, context: ServerContext
    ) async throws -> Flotilla_V1_CheckpointResponse {
        try comparer.node.check(Party(request.party))
        var response: Flotilla_V1_CheckpointResponse = Flotilla_V1_CheckpointResponse()
        response.index = try await comparer.witness.proposeCheckpoint(
            request.id, repairing: request.hasRepairing ? ReplicaID(request.repairing) : nil)
        return response
    }

    func digest(request: Flotilla_V1_DigestRequest, context: ServerContext) async throws -> Flotilla_V1_DigestResponse {
        try checkAddressee(request.party, request.toIncarnation)
        return try await comparer.witness.digest(DigestRequest(request)).wire
    }

    func quarantine(
        request: Flotilla_V1_QuarantineRequest, context: ServerContext
    ) async throws -> Flotilla_V1_QuarantineResponse {
        try checkAddressee(request.party, request.toIncarnation)
        try await comparer.witness.quarantine(
            CheckScope(wire: request.scope),
            ReplicaMarks.Quarantine(
                index: request.index, trusted: request.hasTrusted ? ReplicaID(request.trusted) : nil))
        return Flotilla_V1_QuarantineResponse()
    }

    func holdLog(request: Flotilla_V1_Party, context: ServerContext) async throws -> Flotilla_V1_HoldLogResponse {
        try comparer.node.check(Party(request))
        comparer.node.holdLog()
        return Flotilla_V1_HoldLogResponse()
    }

    private func checkAddressee(_ party: Flotilla_V1_Party, _ incarnation: Data) throws {
        try comparer.node.check(Party(party))
        try comparer.node.check(Incarnation(bytes: incarnation.array))
    }
}
