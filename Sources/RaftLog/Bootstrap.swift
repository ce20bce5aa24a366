public import Bytes
public import Engines
@_exported public import Identifiers

/// The first membership of a group, agreed before its first election.
///
/// A wiped disk that voted again could elect two leaders. So every directory has a random incarnation, the
/// first membership names the incarnations, and a replica takes part only if it finds its own in the record.
public struct BootstrapRecord: Sendable, Equatable {
    /// Empty for the controller, whose record's hash becomes the cluster's id.
    public var clusterID: [UInt8]
    public var gid: GroupID
    public var membership: Membership
    /// What the founders agreed on beyond themselves (the controller: the number of shards).
    public var parameters: [UInt8]

    public init(clusterID: [UInt8], gid: GroupID, membership: Membership, parameters: [UInt8] = []) {
        self.clusterID = clusterID
        self.gid = gid
        self.membership = membership
        self.parameters = parameters
    }

    /// Where the log of a bootstrapped group begins. Not at 0: whoever joins later can't replay from nothing
    /// and so always starts from a snapshot, which carries the membership.
    public static let position = LogPosition(index: 1, term: 1)

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.byte(1)
        writer.blob(clusterID)
        writer.varint(gid.rawValue)
        writer.blob(membership.encoded)
        writer.blob(parameters)
        return writer.bytes
    }

    public init(encoded: [UInt8]) throws(CodingError) {
        var reader = ByteReader(encoded, place: "bootstrap record")
        guard try reader.byte() == 1 else { throw CodingError("bootstrap record (unknown version)") }
        clusterID = try reader.blob()
        gid = GroupID(try reader.varint())
        membership = try Membership(encoded: try reader.blob())
        parameters = try reader.blob()
        try reader.finish()
    }

    /// The identity of the cluster that this (controller's) record founds: 16 bytes, from the founders' ids
    /// and incarnations (an address may be spelled in more than one way).
    public var hash: [UInt8] {
        var founders = ByteWriter()
        for member in membership.members {
            founders.varint(member.id.rawValue)
            founders.bytes += member.incarnation.bytes
        }
        var hash = ContentHash()
        founders.bytes.withUnsafeBytes { hash.add(key: UnsafeRawBufferPointer(start: nil, count: 0), value: $0) }
        return bigEndianBytes(hash.high) + bigEndianBytes(hash.low)
    }

    /// The rows of a group that starts from this record.
    public func write(to layout: GroupLayout, in batch: inout WriteBatch) {
        batch.put(layout.meta, key: GroupLayout.hardStateKey, value: HardState(term: Self.position.term).encoded)
        let start = AppliedState(position: Self.position, logTime: 0)
        batch.put(layout.meta, key: GroupLayout.baseKey, value: start.encoded)
        batch.put(layout.meta, key: GroupLayout.appliedKey, value: start.encoded)
        batch.put(layout.meta, key: GroupLayout.membershipKey, value: membership.encoded)
        writeAlone(to: layout, in: &batch)
    }

    /// The rows of a group that starts from this record with a state that an earlier group made: position, log time,
    /// rows and families of `header`, and this record's members in place of its own. `families`: as loaded here.
    ///
    /// The log begins behind the state. Its term is the one to go on from: nobody has voted in it here.
    public func write(
        restoring header: SnapshotHeader, families: [FamilyID], to layout: GroupLayout, in batch: inout WriteBatch
    ) {
        invariant(header.families.count == families.count, "families don't match their header")
        var restored = header
        restored.membership = membership
        let position = header.applied.position
        batch.put(layout.meta, key: GroupLayout.hardStateKey, value: HardState(term: position.term).encoded)
        batch.put(
            layout.meta, key: GroupLayout.baseKey, value: AppliedState(position: position, logTime: 0).encoded)
        for row in restored.metaRows(families: families) { batch.put(layout.meta, key: row.key, value: row.value) }
        writeAlone(to: layout, in: &batch)
    }

    /// The record and nothing else: for a node that isn't a founder and only shows it to others.
    public func writeAlone(to layout: GroupLayout, in batch: inout WriteBatch) {
        batch.put(layout.meta, key: GroupLayout.bootstrapKey, value: encoded)
    }
}

extension GroupLayout {
    /// The record with which the group began here, if this replica is one of its founders.
    public func bootstrapRecord(in view: any ReadView) throws(EngineError) -> BootstrapRecord? {
        guard let row = try view.get(meta, key: Self.bootstrapKey) else { return nil }
        do throws(CodingError) { return try BootstrapRecord(encoded: row) } catch {
            throw .corruption(place: "bootstrap record of group \(gid)")
        }
    }
}
