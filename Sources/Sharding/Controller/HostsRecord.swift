internal import Bytes
package import Engines
internal import Keyspace
package import RaftLog

/// The controller's row for managed hosts. Apply compares revisions and never decodes the document.
public struct HostsRecord: Sendable, Equatable {
    static let key: [UInt8] = Array("hosts".utf8)

    /// Starts at 1, and rises by 1 with each change.
    public let revision: UInt64
    /// An encoded `HostRegistry`.
    public let document: [UInt8]

    public init(revision: UInt64, document: [UInt8]) { (self.revision, self.document) = (revision, document) }

    private init?(row: [UInt8]?) throws(EngineError) {
        guard let row else { return nil }
        guard row.count >= 8, let revision = row.prefix(8).withUnsafeBytes({ bigEndianNumber($0) }) else {
            throw .corruption(place: "controller: the host registry")
        }
        self.init(revision: revision, document: Array(row.dropFirst(8)))
    }

    /// Returns `nil` if the cluster has no managed hosts.
    package init?(_ layout: GroupLayout, in view: any ReadView) throws(EngineError) {
        try self.init(row: Self.row(of: layout, in: view))
    }

    package init?(of header: SnapshotHeader) throws(EngineError) {
        try self.init(row: header.stateRows.first { $0.key == [GroupLayout.statePrefix] + Self.key }?.value)
    }

    static func row(of layout: GroupLayout, in view: any ReadView) throws(EngineError) -> [UInt8]? {
        try view.get(layout.meta, key: [GroupLayout.statePrefix] + key)
    }

    /// Replaces the previous revision, or returns why not.
    func store(in context: inout ApplyContext) throws(EngineError) -> ControllerRefusal? {
        let current = try HostsRecord(row: context.stateRow(Self.key))?.revision ?? 0
        guard revision == current &+ 1 else { return ControllerRefusal(.busy, "the hosts have changed; try again") }
        context.setStateRow(Self.key, bigEndianBytes(revision) + document)
        return nil
    }
}
