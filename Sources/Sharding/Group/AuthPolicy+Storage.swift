internal import Bytes
package import Engines
package import FlotillaAuth
package import RaftLog

/// The state row with the users and roles, in the controller and in every group. It is absent until the first change.
extension AuthPolicy {
    private static let stateKey: [UInt8] = Array("auth".utf8)
    private static let metaKey: [UInt8] = [GroupLayout.statePrefix] + stateKey

    package static func row(of layout: GroupLayout, in view: any ReadView) throws(EngineError) -> [UInt8]? {
        try view.get(layout.meta, key: metaKey)
    }

    package init(row: [UInt8]?) throws(EngineError) {
        self.init()
        guard let row else { return }
        do throws(CodingError) { self = try AuthPolicy(encoded: row) } catch { throw .corruption(place: error.place) }
    }

    package init(of header: SnapshotHeader) throws(EngineError) {
        try self.init(row: header.stateRows.first { $0.key == Self.metaKey }?.value)
    }

    init(in context: ApplyContext) throws(EngineError) { try self.init(row: try context.stateRow(Self.stateKey)) }

    static func store(row: [UInt8]?, in context: inout ApplyContext) {
        context.setStateRow(stateKey, row)
        context.requireSync()
    }

    package func store(in header: inout SnapshotHeader) {
        header.stateRows.removeAll { $0.key == Self.metaKey }
        if let row { header.stateRows.append(SnapshotHeader.Row(key: Self.metaKey, value: row)) }
    }
}
