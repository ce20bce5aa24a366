internal import Bytes
package import Keyspace

/// The migrations that the planner of managed hosts starts and aborts in one step.
public struct ShardPlacement: Sendable, Equatable {
    package var moves: [PlannedMove] = []
    package var aborts: [ShardID] = []
    /// The number of a map whose pending balance these moves complete; 0 for none.
    package var balancedMap: UInt64 = 0

    package init() {}

    init(from reader: inout ByteReader) throws(CodingError) {
        for _ in 0..<(try reader.count()) {
            let (shard, source) = (ShardID(clamping: try reader.varint()), GroupID(try reader.varint()))
            moves.append(PlannedMove(shard: shard, from: source, to: GroupID(try reader.varint())))
        }
        for _ in 0..<(try reader.count()) { aborts.append(ShardID(clamping: try reader.varint())) }
        balancedMap = try reader.varint()
    }

    func encode(to writer: inout ByteWriter) {
        writer.varint(moves.count)
        for move in moves {
            writer.varint(move.shard.index)
            writer.varint(move.from.rawValue)
            writer.varint(move.to.rawValue)
        }
        writer.varint(aborts.count)
        for shard in aborts { writer.varint(shard.index) }
        writer.varint(balancedMap)
    }
}

extension ShardMap {
    /// Skips each step that a hold or another command has made outdated. The planner then decides again.
    mutating func apply(_ placement: ShardPlacement, isHeld: Bool) {
        isPlacedBySize = true
        for shard in placement.aborts where row(shard)?.move?.phase == .moving { self[shard].move?.phase = .aborting }
        guard !isHeld else { return }
        let open = openGroups
        for move in placement.moves where open.contains(move.to) && !pinned.contains(move.shard) {
            guard let row = row(move.shard), row.move == nil, row.gid == move.from, row.gid != move.to else { continue }
            movedByOperator.remove(move.shard)
            send(move.shard, to: move.to)
        }
        if placement.balancedMap == number { isBalancePending = false }
    }
}
