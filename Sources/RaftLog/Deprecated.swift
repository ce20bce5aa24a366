// Source compatibility with release cada8d8. Tests/Compatibility has programs that use these declarations.

// ByteReader, ByteWriter, CodingError and the key helpers were declared in this module.
@_exported public import Bytes
public import Engines

extension BootstrapCore {
    @available(*, deprecated, message: "Pass a GroupID.")
    @_disfavoredOverload
    public init(
        own: ReplicaID, incarnation: Incarnation, addresses: [ReplicaID: String], clusterID: [UInt8], gid: UInt64,
        parameters: [UInt8]
    ) {
        self.init(
            own: own, incarnation: incarnation, addresses: addresses, clusterID: clusterID, gid: GroupID(gid),
            parameters: parameters)
    }
}

extension BootstrapRecord {
    @available(*, deprecated, message: "Pass a GroupID.")
    @_disfavoredOverload
    public init(clusterID: [UInt8], gid: UInt64, membership: Membership, parameters: [UInt8] = []) {
        self.init(clusterID: clusterID, gid: GroupID(gid), membership: membership, parameters: parameters)
    }
}

extension FamilyTable {
    @available(*, deprecated, message: "Pass a GroupID.")
    @_disfavoredOverload
    @_documentation(visibility: internal)
    public func layout(of gid: UInt64) throws(EngineError) -> GroupLayout { try layout(of: GroupID(gid)) }

    @available(*, deprecated, message: "Pass a GroupID.")
    @_disfavoredOverload
    public static func layout(of gid: UInt64, in view: any ReadView) throws(EngineError) -> GroupLayout? {
        try layout(of: GroupID(gid), in: view)
    }
}

extension GroupLayout {
    @available(*, deprecated, message: "Pass a GroupID.")
    @_disfavoredOverload
    public init(gid: UInt64, log: FamilyID, meta: FamilyID) { self.init(gid: GroupID(gid), log: log, meta: meta) }
}

extension ApplyContext {
    /// Renames a family, replacing any family named `other`.
    @available(*, deprecated, message: "Stage the family and call mapStaged(_:as:).")
    public mutating func renameFamily(_ name: String, to other: String) {
        guard let family = families[name], name != other else { return }
        unmapFamily(other)
        families[name] = nil
        families[other] = family
        storage.delete(layout.meta, GroupLayout.familyKey(name))
        storage.put(layout.meta, GroupLayout.familyKey(other), bigEndianBytes(family.rawValue))
    }
}

extension RaftCore {
    @available(*, deprecated, message: "Use transferLeadership(to:).")
    public mutating func stepDown() {
        if role == .leader { becomeFollower(term: term, leader: nil) }
    }
}

extension ReplicaDriver {
    @available(*, deprecated, message: "Use propose(_:token:isUrgent:now:).")
    @_disfavoredOverload
    public mutating func propose(_ payload: [UInt8], token: UInt64?, stamp: Milliseconds) -> Result<
        LogPosition, RaftCore.RefusalError
    > {
        propose(payload, token: token, isUrgent: false, stamp: stamp)
    }
}
