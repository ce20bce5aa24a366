internal import FlotillaClientCore
internal import GRPCCore
public import Keyspace
internal import Synchronization
internal import Wire

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

/// A group's state as files on a node, waiting to be read.
public struct GroupCopy: Sendable {
    public var address: String
    public var gid: GroupID
    public var id: UInt64
    public var source: Source
    /// A snapshot header (docs/reference/formats.md).
    public var header: [UInt8]
    /// JSON, one for each family.
    public var manifests: [[UInt8]]
    /// Set instead of the manifests while the node still produces the files.
    package var outline: (families: Int, estimatedBytes: UInt64)?

    /// Whose state it is.
    public struct Source: Sendable {
        /// The node's number.
        public var id: UInt64
        public var engine: String
        /// It led, and had confirmed that: everything acknowledged before the request is in.
        public var leads: Bool
    }
}

/// Has nodes export whole groups, and reads the files, over a connection of its own.
///
/// A node is looked at through `StatusClient` first, which says of which group and cluster it is.
public final class ExportClient: Sendable {
    /// Making the export of a large group takes its time.
    private static let openTimeout: Duration = .seconds(600)
    private static let scannedBytesPerSecondMin: UInt64 = 4 << 20
    private static let cutLeaderTimeout: Duration = .seconds(15)
    /// Two steps take less time than a checkpoint lasts.
    private static let cutTimeout: Duration = .seconds(2)
    /// A node that sends nothing for so long counts as gone.
    private let idleMax: Duration
    private let connections: ConnectionPool
    private let streams: Bool
    private var liveness: Liveness { Liveness(connections: connections) }

    public convenience init(idleMax: Duration = .seconds(15)) { self.init(idleMax: idleMax, security: .plaintext) }

    /// Connects with TLS and credentials.
    public convenience init(idleMax: Duration = .seconds(15), security: ClientSecurity) {
        self.init(idleMax: idleMax, security: security, streams: false)
    }

    /// - Parameter streams: copies may have an outline. Read their files in order, and then call `finish`.
    package init(idleMax: Duration = .seconds(15), security: ClientSecurity, streams: Bool) {
        (self.idleMax, self.streams) = (idleMax, streams)
        connections = security.makeConnectionPool()
    }

    /// Asks the named node, whatever its role; a leader confirms its office first.
    public func open(
        at address: String, gid: GroupID, clusterID: [UInt8]
    ) async throws(ClientError) -> GroupCopy {
        do { return try await open(address, gid, clusterID, fromLeader: false) } catch {
            throw Self.failure(error, at: address)
        }
    }

    /// Asks the group's nodes in turn until the leader answers.
    /// - Parameter patience: how long to look for one.
    public func openFromLeader(
        _ addresses: [String], gid: GroupID, clusterID: [UInt8], patience: Duration = .seconds(30)
    ) async throws(ClientError) -> GroupCopy {
        try await callLeader(addresses, gid: gid, patience: patience) {
            try await open($0, gid, clusterID, fromLeader: true)
        }
    }

    private func callLeader<Response>(
        _ addresses: [String], gid: GroupID, patience: Duration, _ request: (String) async throws -> Response
    ) async throws(ClientError) -> Response {
        let end = ContinuousClock.now + patience
        let title = gid == .controller ? "the controller" : "group \(gid)"
        var leader: String?
        var last = ClientError(.unavailable, "\(title) has no address")
        while ContinuousClock.now < end, !addresses.isEmpty, !Task.isCancelled {
            var call = LeaderCall(addresses, first: leader)
            var handshakes: HandshakeFailures = HandshakeFailures()
            while let address = call.next(), ContinuousClock.now < end, !Task.isCancelled {
                do { return try await request(address) } catch {
                    last = Self.failure(error, at: address)
                    if case .handshake(let message)? = Rejection(error) {
                        handshakes.failed(at: address, message)
                    } else if last.code != .unavailable {
                        throw last
                    }
                    let refusal = KvError(carriedBy: error)
                    if let refusal { handshakes.responded(leader: refusal.leader) }
                    leader = refusal.flatMap { $0.leader.isEmpty ? nil : $0.leader }
                    if !call.failed(address, refusal) { break }
                }
            }
            if let message: String = handshakes.endRound() { throw ClientError(.failedPrecondition, message) }
            try? await Task.sleep(for: .milliseconds(100))
        }
        throw ClientError(last.code, "\(title) can't be copied from its leader: \(last.message)")
    }

    private func open(
        _ address: String, _ gid: GroupID, _ clusterID: [UInt8], fromLeader: Bool, checkpoint: UInt64 = 0
    ) async throws -> GroupCopy {
        var request = Flotilla_V1_OpenExportRequest()
        request.newestVersion = ClusterVersion.newest.rawValue
        request.clusterID = Data(clusterID)
        request.gid = gid.rawValue
        (request.copy.fromLeader, request.copy.checkpoint) = (fromLeader, checkpoint)
        request.receivers = streams ? 1 : 0
        guard let endpoint = Address(toCall: address) else { throw Self.noAddress(address) }
        let peer = try peer(address)
        // One that hangs is not waited for: others may lead by now.
        let export = try await liveness.whileAlive(endpoint) { [request] in
            try await peer.openExport(request, options: .flotilla(timeout: Self.openTimeout))
        }
        return GroupCopy(
            address: address, gid: gid, id: export.id,
            source: GroupCopy.Source(id: export.source.id, engine: export.source.engine, leads: export.source.leads),
            header: Array(export.header),
            manifests: export.manifests.map { Array($0) },
            outline: export.hasOutline ? (Int(export.outline.families), export.outline.estimatedBytes) : nil)
    }

    /// Waits for the manifests, which the node's group has confirmed.
    package func finish(_ copy: GroupCopy) async throws(ClientError) -> GroupCopy {
        guard let endpoint = Address(toCall: copy.address) else { throw Self.noAddress(copy.address) }
        let timeout = Self.openTimeout + .seconds((copy.outline?.estimatedBytes ?? 0) / Self.scannedBytesPerSecondMin)
        var request = Flotilla_V1_FinishExportRequest()
        (request.gid, request.id) = (copy.gid.rawValue, copy.id)
        do {
            let export = try await liveness.whileAlive(endpoint) { [self, request] in
                try await peer(copy.address).finishExport(request, options: .flotilla(timeout: timeout))
            }
            var copy = copy
            (copy.manifests, copy.outline) = (export.manifests.map { Array($0) }, nil)
            return copy
        } catch { throw Self.failure(error, at: copy.address) }
    }

    private func peer(_ address: String) throws -> Flotilla_V1_Peer.Client<Connection.Transport> {
        guard let endpoint = Address(toCall: address) else { throw Self.noAddress(address) }
        return Flotilla_V1_Peer.Client(wrapping: connections.connection(to: endpoint).client)
    }

    /// Bytes of a file from `offset` on, at most `length`. Fewer if the connection breaks on the way, or the node falls
    /// silent; none of what came is lost.
    public func read(
        _ copy: GroupCopy, family: Int, file: Int, offset: UInt64, length: UInt64
    ) async throws(ClientError) -> [UInt8] {
        var request = Flotilla_V1_ReadExportRequest()
        request.gid = copy.gid.rawValue
        request.id = copy.id
        request.family = UInt32(family)
        request.file = UInt32(file)
        request.offset = offset
        request.length = length
        let came = Mutex<[UInt8]>([])
        do {
            guard let endpoint = Address(toCall: copy.address) else { throw Self.noAddress(copy.address) }
            try await withIdleDeadline(idleMax) { [request, connections] pulse in
                try await connections.connection(to: endpoint).readExport(request) { piece in
                    pulse.beat()
                    let count = came.withLock { came in
                        came += piece
                        return came.count
                    }
                    // A sender that ignores the length might never end.
                    if length > 0, count > length { throw CancellationError() }
                }
            }
        } catch {
            // The next attempt is not to wait for a connection that looks alive.
            if error is IdleTooLong, let endpoint = Address(copy.address) { connections.drop(endpoint) }
            let bytes = came.withLock { $0 }
            if !bytes.isEmpty { return bytes }
            throw Self.failure(error, at: copy.address)
        }
        return came.withLock { $0 }
    }

    /// Lets the node remove the files. If this is lost, they go by themselves after a minute.
    public func close(_ copy: GroupCopy) async {
        var request = Flotilla_V1_CloseExportRequest()
        request.gid = copy.gid.rawValue
        request.id = copy.id
        _ = try? await peer(copy.address).closeExport(request, options: .flotilla(timeout: .seconds(2)))
    }

    /// Keeps an export from expiring while its reader waits.
    package func keepOpen(_ copy: GroupCopy) async {
        _ = try? await read(copy, family: 0, file: 0, offset: .max, length: 1)
    }

    // MARK: - Cuts

    package func findCutLeader(among addresses: [String], gid: GroupID, clusterID: [UInt8]) async throws(ClientError)
        -> String
    {
        try await callLeader(addresses, gid: gid, patience: Self.cutLeaderTimeout) {
            _ = try await cut(.unspecified, gid, clusterID, at: $0)
            return $0
        }
    }

    /// Returns the index of the checkpoint.
    package func pinCut(of gid: GroupID, clusterID: [UInt8], at address: String) async throws(ClientError) -> UInt64 {
        do { return try await cut(.pin, gid, clusterID, at: address) } catch { throw Self.failure(error, at: address) }
    }

    package func confirmCut(_ index: UInt64, of gid: GroupID, clusterID: [UInt8], at address: String)
        async throws(ClientError)
    {
        do { _ = try await cut(.confirm, gid, clusterID, at: address, index: index) } catch {
            throw KvError(carriedBy: error).map { ClientError(.unavailable, $0.message) }
                ?? Self.failure(error, at: address)
        }
    }

    package func open(checkpoint: UInt64, of gid: GroupID, clusterID: [UInt8], at address: String)
        async throws(ClientError) -> GroupCopy
    {
        do { return try await open(address, gid, clusterID, fromLeader: false, checkpoint: checkpoint) } catch {
            throw Self.failure(error, at: address)
        }
    }

    private func cut(
        _ step: Flotilla_V1_CutRequest.Step, _ gid: GroupID, _ clusterID: [UInt8], at address: String, index: UInt64 = 0
    ) async throws -> UInt64 {
        var request = Flotilla_V1_CutRequest()
        (request.party.clusterID, request.party.gid) = (Data(clusterID), gid.rawValue)
        (request.step, request.index) = (step, index)
        do {
            return try await peer(address).cut(request, options: .flotilla(timeout: Self.cutTimeout)).index
        } catch let error as RPCError where error.code == .unimplemented {
            throw ClientError(.failedPrecondition, "\(address) runs an earlier release; upgrade it")
        }
    }

    private static func noAddress(_ text: String) -> ClientError {
        ClientError(.invalidArgument, "\"\(text)\" is not an address; give HOST:PORT")
    }

    private static func failure(_ error: any Error, at address: String) -> ClientError {
        if let error = error as? ClientError { return error }
        if let rejection: Rejection = Rejection(error) { return ClientError(.failedPrecondition, rejection.message) }
        guard let refusal = error as? KvError ?? KvError(carriedBy: error) else {
            if let error = error as? IdleTooLong {
                return ClientError(.unavailable, "the node at \(address) stopped sending: \(error)")
            }
            if (error as? RPCError)?.code == .unimplemented {
                return ClientError(
                    .failedPrecondition, "the node at \(address) is too old to export snapshots; upgrade it")
            }
            return ClientError(.unavailable, "the node at \(address) can't be reached any more")
        }
        let text = "the node at \(address) refused the export: \(refusal.message)"
        return switch refusal.code {
        case .invalidArgument: ClientError(.invalidArgument, text)
        case .failedPrecondition: ClientError(.failedPrecondition, text)
        case .notFound: ClientError(.notFound, text)
        case .noSpace: ClientError(.noSpace, text)
        case .internal: ClientError(.internal, text)
        default: ClientError(.unavailable, text)
        }
    }
}
