import Client
import Engines
import FlotillaBackup
import FlotillaInspect
import FoundationEssentials
internal import Keyspace

/// A group's copy on a node, as the archive's writer reads it.
struct LiveExport: GroupExport {
    let client: ExportClient
    let copy: GroupCopy
    let engine: EngineName
    let manifests: [FamilyManifest]

    init(_ client: ExportClient, _ copy: GroupCopy) throws(EngineError) {
        guard let engine = EngineName(rawValue: copy.source.engine) else {
            throw .mismatch(
                "the node at \(copy.address) reports the invalid engine name \(copy.source.engine.debugDescription)")
        }
        var manifests: [FamilyManifest] = []
        for bytes in copy.manifests {
            guard let manifest = try? JSONDecoder().decode(FamilyManifest.self, from: Data(bytes)) else {
                throw .corruption(place: "a manifest that the node at \(copy.address) sent")
            }
            manifests.append(manifest)
        }
        self.client = client
        self.copy = copy
        self.engine = engine
        self.manifests = manifests
    }

    var role: String { copy.gid == .controller ? "controller" : "group" }
    var gid: GroupID { copy.gid }
    var nodeId: UInt64 { copy.source.id }
    var servedAs: String { copy.source.leads ? "leader" : "follower" }
    var header: [UInt8] { copy.header }
    var outline: (families: Int, estimatedBytes: UInt64)? { copy.outline }

    func finished() async throws -> LiveExport { try await LiveExport(client, client.finish(copy)) }

    func read(family: Int, file: Int, offset: UInt64, length: UInt64) async throws -> [UInt8] {
        do throws(ClientError) {
            return try await client.read(copy, family: family, file: file, offset: offset, length: length)
        } catch {
            guard error.code == .unavailable else { throw ExportLost(error.message) }
            throw error
        }
    }
}

extension SaveLive {
    /// Adds a copy, and lets the node remove its files, whatever comes of it.
    func add(_ copy: GroupCopy, from client: ExportClient) async throws {
        // A slow upload or a shared rate limit can delay the next read for longer than an idle export lasts.
        let keeper = Task {
            while (try? await Task.sleep(for: .seconds(15))) != nil { await client.keepOpen(copy) }
        }
        defer { keeper.cancel() }
        do {
            try await add(LiveExport(client, copy))
        } catch {
            await uncancelled { await client.close(copy) }
            throw error
        }
        await client.close(copy)
    }
}

/// Runs what must be said to the other side even if this one was interrupted.
func uncancelled(_ body: @escaping @Sendable () async -> Void) async { await Task { await body() }.value }
