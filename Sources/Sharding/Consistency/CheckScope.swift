internal import Bytes
public import Keyspace
package import RaftLog

/// The unit of a group's state that is compared, quarantined and repaired.
public enum CheckScope: Sendable, Hashable, Comparable, CustomStringConvertible {
    /// All state rows other than shard records.
    case metadata
    /// A shard's rows and its record.
    case shard(ShardID)

    /// The stored and transmitted form.
    package var name: String { shard.map(ShardRecord.family) ?? "metadata" }

    package init?(name: String) {
        self = ShardRecord.shard(ofFamily: name).map(Self.shard) ?? .metadata
        guard self.name == name else { return nil }
    }

    /// - Parameter key: a state row's key, without the state prefix.
    init(stateKey key: ArraySlice<UInt8>) {
        guard key.count == 9, key.first == ShardRecord.prefix,
            let number = key.dropFirst().withUnsafeBytes({ bigEndianNumber($0) })
        else {
            self = .metadata
            return
        }
        self = .shard(ShardID(clamping: number))
    }

    package var shard: ShardID? { if case .shard(let shard) = self { shard } else { nil } }

    public var description: String { shard.map { "shard \($0)" } ?? "the group's metadata" }

    /// The families that a repair replaces.
    var families: [String] { shard.map { [ShardRecord.family($0), ChangeRows.family($0)] } ?? [] }

    /// The part of a snapshot that belongs to this scope.
    package func restrict(_ header: SnapshotHeader) -> SnapshotHeader {
        var part: SnapshotHeader = header
        part.stateRows.removeAll { CheckScope(stateKey: $0.key.dropFirst()) != self }
        part.families.removeAll { !families.contains($0) }
        return part
    }
}
