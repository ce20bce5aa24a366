public import Bytes
public import Engines
internal import FlotillaAuth
public import Keyspace
public import RaftLog

/// The part of a controller replica that decides how later entries apply.
///
/// The history of shard maps is left out: releases differ in how many maps they keep and whether they record times.
public struct ControllerReplicaState: Sendable, Equatable {
    /// The stored response to a request, which a retry receives.
    struct Response: Sendable, Equatable {
        /// The key of the row that orders responses by log index.
        var orderKey: [UInt8]
        var requestID: [UInt8]
        /// A status byte; for a refusal also its kind and message.
        var row: [UInt8]
    }

    public var applied: LogIndex
    public var map: ShardMap
    public var hold: MoveHold?
    var responses: [Response] = []
    /// The row with the users and roles. It is not decoded, so that a damaged one can be compared and replaced.
    var authRow: [UInt8]?
    var hostsRow: [UInt8]?

    /// Returns `nil` if the replica has no shard map yet.
    public init?(_ layout: GroupLayout, in view: any ReadView) throws(EngineError) {
        guard let map = try ControllerMachine.map(number: nil, layout: layout, in: view) else { return nil }
        self.map = map
        applied = try layout.applied(in: view).position.index
        hold = try ControllerMachine.hold(layout: layout, in: view)
        authRow = try AuthPolicy.row(of: layout, in: view)
        hostsRow = try HostsRecord.row(of: layout, in: view)
        let prefix: [UInt8] = [GroupLayout.statePrefix] + ControllerMachine.requestOrderPrefix
        var found: [Response] = []
        try view.scan(layout.meta, lower: prefix, upper: successor(ofPrefix: prefix)) { key, value in
            found.append(Response(orderKey: Array(key.dropFirst()), requestID: Array(value), row: []))
            return true
        }
        for var response in found {
            let key: [UInt8] = [GroupLayout.statePrefix] + ControllerMachine.requestPrefix + response.requestID
            guard let row = try view.get(layout.meta, key: key) else { continue }
            response.row = row
            responses.append(response)
        }
    }

    /// Equal on all replicas at one log index. It leaves out the message text of refusals, which releases reword.
    public var hash: ContentHash {
        var canonical: ControllerReplicaState = self
        for index in responses.indices { canonical.responses[index].row = Array(responses[index].row.prefix(2)) }
        var hash: ContentHash = ContentHash()
        canonical.encoded.withUnsafeBytes { hash.add(key: UnsafeRawBufferPointer(start: nil, count: 0), value: $0) }
        return hash
    }

    public var encoded: [UInt8] {
        ByteWriter.bytes { writer in
            writer.byte(hostsRow == nil ? 1 : 2)
            if let hostsRow { writer.blob(hostsRow) }
            writer.varint(applied)
            writer.blob(map.encoded)
            writer.optional(hold) { $0.blob($1.encoded) }
            writer.varint(responses.count)
            for response in responses {
                for field in [response.orderKey, response.requestID, response.row] { writer.blob(field) }
            }
            if let authRow { writer.blob(authRow) }
        }
    }

    public init(encoded: [UInt8]) throws(CodingError) {
        var reader: ByteReader = ByteReader(encoded, place: "controller state")
        let version = try reader.byte()
        guard (1...2).contains(version) else { throw CodingError("controller state (unknown version)") }
        if version == 2 { hostsRow = try reader.blob() }
        applied = try reader.varint()
        map = try ShardMap(encoded: try reader.blob())
        hold = try reader.optional { (reader) throws(CodingError) in try MoveHold(encoded: try reader.blob()) }
        for _ in 0..<(try reader.count()) {
            responses.append(
                Response(orderKey: try reader.blob(), requestID: try reader.blob(), row: try reader.blob()))
        }
        if !reader.isAtEnd { authRow = try reader.blob() }
        try reader.finish()
    }

    /// Overwrites a replica's rows. The history of shard maps restarts, because the replicas' histories differ too.
    func store(in context: inout ApplyContext) throws(EngineError) {
        typealias Rows = ControllerMachine
        for prefix in [Rows.requestPrefix, Rows.requestOrderPrefix, Rows.changedPrefix] {
            for row in try context.stateRows(prefix: prefix) { context.setStateRow(row.key, nil) }
        }
        for response in responses {
            context.setStateRow(response.orderKey, response.requestID)
            context.setStateRow(Rows.requestPrefix + response.requestID, response.row)
        }
        let number: [UInt8] = bigEndianBytes(map.number)
        context.unmapFamily(Rows.configsFamily)
        let history: FamilyID = try context.mapFamily(Rows.configsFamily)
        context.put(history, number, map.encoded)
        context.setStateRow(Rows.oldestKey, number)
        context.setStateRow(Rows.changedPrefix + number, bigEndianBytes(context.logTime))
        context.setStateRow(Rows.currentKey, map.encoded)
        context.setStateRow(Rows.holdKey, hold?.encoded)
        AuthPolicy.store(row: authRow, in: &context)
        context.setStateRow(HostsRecord.key, hostsRow)
        context.requireSync()
    }
}
