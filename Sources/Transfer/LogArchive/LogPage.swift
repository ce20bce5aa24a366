internal import Bytes
package import Engines
internal import FlotillaSharding
package import Keyspace
internal import RaftHost
package import RaftLog

/// Asks a replica for committed entries.
package struct LogRequest: Sendable {
    package var party: Party
    /// The replica may compact its log through this index.
    var archived: LogIndex
    /// `nil` asks for the current position instead of entries.
    var after: LogPosition?
    /// The log time at `after`.
    var logTime: Milliseconds = 0
    /// A page has at least one entry. 0 asks only for the replica's role and the extent of its log.
    package var bytesMax: Int

    package var encoded: [UInt8] {
        ByteWriter.bytes { writer in
            writer.blob(party.clusterID)
            writer.varint(party.gid.rawValue)
            writer.blob(party.identity)
            writer.varint(archived)
            writer.optional(after) { $0.position($1) }
            writer.varint(logTime)
            writer.varint(bytesMax)
        }
    }
}

extension LogRequest {
    package init(encoded: [UInt8]) throws(CodingError) {
        var reader = ByteReader(encoded, place: "log request")
        party = Party(clusterID: try reader.blob(), gid: GroupID(try reader.varint()), identity: try reader.blob())
        archived = try reader.varint()
        after = try reader.optional { (reader) throws(CodingError) in try reader.position() }
        logTime = try reader.varint()
        bytesMax = Int(clamping: try reader.varint())
        try reader.finish()
    }
}

/// The response to a `LogRequest`.
package struct LogPage: Sendable {
    static let bytesMax: Int = 4 << 20

    var isLeader: Bool = false
    /// The oldest entry in the replica's log.
    var firstIndex: LogIndex = 0
    /// The last entry of the page, and the latest stamp. Without entries, the replica's applied state.
    var end: AppliedState = AppliedState(position: .zero, logTime: 0)
    /// A compressed chunk of log rows; empty if there are none.
    var rows: [UInt8] = []
    var uncompressedBytes: Int = 0
    /// Set by a confirmed leader: every write that was acknowledged before this time is in the page or precedes it.
    var completeAt: Milliseconds?
    /// The group's `BootstrapRecord`, if the page starts there.
    var bootstrap: [UInt8] = []
    /// The controller's shard map, as of its applied state.
    var map: ShardMap?
    /// Why the log does not continue from the requested position.
    var conflict: String?

    package var encoded: [UInt8] {
        ByteWriter.bytes { writer in
            writer.byte(isLeader ? 1 : 0)
            writer.varint(firstIndex)
            writer.blob(end.encoded)
            writer.blob(rows)
            writer.varint(uncompressedBytes)
            writer.optional(completeAt) { $0.varint($1) }
            writer.blob(bootstrap)
            writer.optional(map) { $0.blob($1.encoded) }
            writer.optional(conflict) { $0.string($1) }
        }
    }
}

extension LogPage {
    package init(encoded: [UInt8]) throws(CodingError) {
        var reader = ByteReader(encoded, place: "log page")
        (isLeader, firstIndex) = (try reader.byte() == 1, try reader.varint())
        end = try AppliedState(encoded: try reader.blob())
        (rows, uncompressedBytes) = (try reader.blob(), Int(clamping: try reader.varint()))
        completeAt = try reader.optional { (reader) throws(CodingError) in try reader.varint() }
        bootstrap = try reader.blob()
        map = try reader.optional { (reader) throws(CodingError) in try ShardMap(encoded: try reader.blob()) }
        conflict = try reader.optional { (reader) throws(CodingError) in try reader.string() }
        try reader.finish()
    }

    /// Reads applied entries only, so every replica returns the same ones.
    ///
    /// - Parameter confirmedAt: a time before a ReadIndex round that `view` reflects.
    package init(
        _ request: LogRequest, of layout: GroupLayout, in view: any ReadView, engine: any StorageEngine,
        confirmedAt: Milliseconds?
    ) throws(EngineError) {
        let stored = try GroupStorageRows.load(layout, in: view)
        let applied = stored.applied.position
        (firstIndex, end) = (stored.base.index + 1, stored.applied)
        if layout.gid == .controller { map = try ControllerMachine.map(number: nil, layout: layout, in: view) }
        let after = request.after ?? applied
        if try layout.recoveries(in: view).contains(where: { $0.index > after.index }) {
            conflict = "\(layout.title) was recovered by force"
        }
        guard conflict == nil, after.index >= stored.base.index, after.index <= applied.index || confirmedAt != nil
        else { return }
        var term = after.index == stored.base.index ? stored.base.term : nil
        if term == nil, after.index <= applied.index {
            let entry = try layout.readEntries(from: after.index, through: after.index, bytesMax: 0, in: view).first
            // A sole replica that starts from an old disk copy can use an index and a term again, but at a later time.
            if request.after == nil || entry?.stamp ?? 0 <= request.logTime { term = entry?.term }
        }
        guard term == after.term else {
            conflict = "\(layout.title) has lost entry \(after.index), which was archived"
            return
        }
        if after == BootstrapRecord.position { bootstrap = try layout.bootstrapRecord(in: view)?.encoded ?? [] }
        if after.index < applied.index {
            let entries = try layout.readEntries(
                from: after.index + 1, through: applied.index, bytesMax: min(request.bytesMax, Self.bytesMax), in: view)
            try fill(with: entries, of: layout, engine)
        }
        if end.position == applied { completeAt = confirmedAt }
    }

    private mutating func fill(with entries: [Entry], of layout: GroupLayout, _ engine: any StorageEngine)
        throws(EngineError)
    {
        guard let last = entries.last else { throw .corruption(place: "log of \(layout.title): entries are missing") }
        let encoder = try engine.encoder(format: ChunkFormat.portable, batchBytes: .max)
        var failure: EngineError?
        for entry in entries {
            withUnsafeBytes(of: entry.index.bigEndian) { key in
                layout.logValue(entry).withUnsafeBytes { value in
                    do throws(EngineError) { try encoder.add(key: key, value: value) } catch { failure = error }
                }
            }
        }
        if let failure { throw failure }
        let chunk = try encoder.takeBatch(isAtEnd: true) ?? []
        (rows, uncompressedBytes) = (CompressedChunk.compress(chunk), chunk.count)
        end = AppliedState(
            position: LogPosition(index: last.index, term: last.term), logTime: entries.reduce(0) { max($0, $1.stamp) })
    }
}

extension TransferNode {
    package func readLog(_ request: LogRequest) async throws -> LogPage {
        try check(request.party)
        guard let replica else { throw unavailable() }
        replica.didArchiveLog(through: request.archived)
        let status = replica.status
        guard request.bytesMax > 0 else {
            let applied = AppliedState(position: LogPosition(index: status.applied, term: 0), logTime: 0)
            return LogPage(isLeader: status.role == .leader, firstIndex: status.firstIndex, end: applied)
        }
        let time = status.role == .leader ? replica.time?.stamp : nil
        let confirmedAt = time == nil ? nil : try? await read(isUrgent: true) { _ in time }
        return try await runtime.offload(at: nil) { [self] in
            let view = try engine.snapshot()
            defer { view.close() }
            return try LogPage(request, of: layout, in: view, engine: engine, confirmedAt: confirmedAt)
        }
    }
}

extension ByteWriter {
    mutating func position(_ position: LogPosition) {
        varint(position.index)
        varint(position.term)
    }
}

extension ByteReader {
    mutating func position() throws(CodingError) -> LogPosition {
        let (index, term) = (try varint(), try varint())
        guard index < LogIndex.max / 2 else { throw CodingError("log position") }
        return LogPosition(index: index, term: term)
    }
}
