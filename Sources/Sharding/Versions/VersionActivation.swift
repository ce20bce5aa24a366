internal import Bytes
internal import Engines
public import Keyspace
public import RaftLog

/// The log command that raises a Raft group's active version. Later entries apply under the new version's rules.
///
/// Release 70b7754 skips commands that it cannot decode. The command therefore takes effect only if every member at its
/// log position has a prepared directory, which that release refuses to open. Otherwise all releases skip it alike.
public struct VersionActivation: Sendable, Equatable {
    public var version: ClusterVersion
    /// The directories that have durably raised their format.
    public var prepared: [Incarnation]

    public init(_ version: ClusterVersion, prepared: [Incarnation]) {
        self.version = version
        self.prepared = prepared
    }

    /// The members, voting or not, that block the activation.
    public func unprepared(in membership: Membership) -> [Member] {
        membership.members.filter { !prepared.contains($0.incarnation) }
    }

    /// Returns whether the version is active afterwards.
    func apply(in context: inout ApplyContext) throws(EngineError) -> Bool {
        if try ClusterVersion(in: context) >= version { return true }
        guard unprepared(in: context.membership).isEmpty else { return false }
        guard version <= .newest else {
            context.stopAtUnsupportedEntry()
            return false
        }
        version.store(in: &context)
        context.requireSync()
        return true
    }

    func encode(to writer: inout ByteWriter) {
        writer.fixed32(version.rawValue)
        writer.varint(prepared.count)
        for incarnation in prepared {
            writer.fixed64(incarnation.high)
            writer.fixed64(incarnation.low)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        version = ClusterVersion(rawValue: try reader.fixed32())
        prepared = []
        for _ in 0..<(try reader.count()) {
            prepared.append(Incarnation(high: try reader.fixed64(), low: try reader.fixed64()))
        }
    }
}
