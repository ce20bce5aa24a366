internal import Bytes
public import Engines
public import Keyspace
public import RaftLog

/// The state row that holds a Raft group's active version. A group without the row is at version 2.
extension ClusterVersion {
    private static let stateKey: [UInt8] = Array("version".utf8)
    package static let metaKey: [UInt8] = [GroupLayout.statePrefix] + stateKey

    /// The active version of a snapshot.
    public init(of header: SnapshotHeader) throws(EngineError) {
        try self.init(row: header.stateRows.first { $0.key == Self.metaKey }?.value)
    }

    /// The active version of a replica.
    public init(of layout: GroupLayout, in view: any ReadView) throws(EngineError) {
        try self.init(row: try view.get(layout.meta, key: Self.metaKey))
    }

    /// The version whose rules apply to the next log entry.
    init(in context: ApplyContext) throws(EngineError) {
        try self.init(row: try context.stateRow(Self.stateKey))
    }

    private init(row: [UInt8]?) throws(EngineError) {
        guard let row else {
            self = .v2
            return
        }
        guard row.count == 8, let number = row.withUnsafeBytes({ bigEndianNumber($0) }),
            let value = UInt32(exactly: number)
        else { throw .corruption(place: "the cluster version row") }
        self.init(rawValue: value)
    }

    func store(in context: inout ApplyContext) {
        context.setStateRow(Self.stateKey, bigEndianBytes(UInt64(rawValue)))
    }

    /// The oldest node directory format that builds without this version refuse to open.
    public var directoryFormat: Int {
        switch self {
        case ...ClusterVersion.v2: 4
        case .v3: 5
        case .v4: 6
        case .v5: 7
        default: 8
        }
    }

    /// The newest version that a node directory of this format may hold.
    public init(directoryFormat: Int) {
        switch directoryFormat {
        case ...4: self = .v2
        case 5: self = .v3
        case 6: self = .v4
        case 7: self = .v5
        default: self = .v6
        }
    }
}
