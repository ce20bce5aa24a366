internal import Bytes
package import Engines
internal import Keyspace
package import RaftLog

/// One file of the archived log: the entries that all groups have committed since its parent
/// (docs/reference/formats.md, "Archived log").
///
/// Segments that descend from one root form a *chain*, which has no gaps. Two hosts may extend the same parent. Both
/// branches then hold the same committed entries.
package struct LogSegment: Sendable {
    /// How far one group is archived, including this segment.
    struct Cursor: Sendable {
        /// `nil` only in a root that is being written.
        var position: LogPosition?
        var logTime: Milliseconds = 0
        /// Every write that was acknowledged before this time is archived.
        var completeAt: Milliseconds = 0
        var identity: [UInt8] = []
        var addresses: [String] = []
    }

    /// Consecutive entries of one group.
    package struct Part: Sendable {
        package let gid: GroupID
        /// The entry before them, and its log time.
        package let start: AppliedState
        let bootstrap: [UInt8]
        let rows: [UInt8]

        package func entries() throws(EngineError) -> [Entry] {
            let layout = GroupLayout(gid: gid, log: FamilyID(0), meta: FamilyID(0))
            var entries: [Entry] = []
            guard !rows.isEmpty else { return [] }
            // A row's checksum covers its group and its index.
            try PortableChunk.decode(rows) { (_, row) throws(EngineError) in
                entries.append(try layout.decode(start.position.index + 1 + LogIndex(entries.count), Array(row)))
            }
            return entries
        }
    }

    private static let magic: [UInt8] = Array("FLG".utf8)
    private static let format: UInt8 = UInt8(ascii: "1")
    /// A file is far smaller, unless a thousand groups each have an entry of the largest size.
    package static let bytesMax: Int = 1 << 30

    var clusterID: [UInt8]
    /// `BackupSchedule.createdAt`. A new schedule starts a new chain, so the old one's backups keep no new log.
    var schedule: UInt64
    /// Its checksum and size are those of the file that it was last encoded to or decoded from.
    package internal(set) var name: SegmentName
    /// Why the previous chain has ended.
    var gap: String = ""
    var cursors: [GroupID: Cursor] = [:]
    package internal(set) var parts: [Part] = []

    init(root sequence: UInt64, clusterID: [UInt8], schedule: UInt64) {
        (self.clusterID, self.schedule) = (clusterID, schedule)
        name = SegmentName(sequence: sequence, chain: sequence, cluster: SegmentName.tag(of: clusterID))
    }

    /// An empty child.
    var next: LogSegment {
        var next = self
        next.parts = []
        (next.name.sequence, next.name.parent, next.name.controllerIndex) = (name.sequence + 1, name.checksum, 0)
        return next
    }

    /// Returns the file, and completes the name.
    mutating func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: parts.reduce(1_024) { $0 + $1.rows.count + 64 })
        writer.bytes += Self.magic + [Self.format]
        writer.blob(clusterID)
        for number in [schedule] + name.header { writer.varint(number) }
        writer.string(gap)
        writer.varint(cursors.count)
        for (gid, cursor) in cursors.sorted(by: { $0.key < $1.key }) {
            writer.varint(gid.rawValue)
            writer.position(cursor.position ?? .zero)
            writer.varint(cursor.logTime)
            writer.varint(cursor.completeAt)
            writer.blob(cursor.identity)
            writer.varint(cursor.addresses.count)
            for address in cursor.addresses { writer.string(address) }
        }
        writer.varint(parts.count)
        for part in parts {
            writer.varint(part.gid.rawValue)
            writer.position(part.start.position)
            writer.varint(part.start.logTime)
            writer.blob(part.bootstrap)
            writer.blob(part.rows)
        }
        (name.checksum, name.bytes) = (UInt64(crc32c(writer.bytes)), UInt64(writer.bytes.count))
        return writer.bytes
    }

    /// The encoding without entries, which is enough to continue the chain.
    package var header: [UInt8] {
        var header = self
        header.parts = []
        return header.encode()
    }

    /// Throws `SegmentDamage` unless the file is the named one, of this cluster.
    package init(_ file: [UInt8], named name: SegmentName, clusterID: [UInt8]) throws {
        guard file.count == name.bytes, crc32c(file) == name.checksum else {
            throw SegmentDamage(name, file.count < name.bytes ? "is truncated" : "fails its checksum")
        }
        if file.starts(with: Self.magic), file.dropFirst(Self.magic.count).first != Self.format {
            throw EngineError.mismatch("the segment \(name) has a newer format; use the release that wrote it")
        }
        do { try self.init(header: file, named: name) } catch { throw SegmentDamage(name, "is malformed") }
        guard self.clusterID == clusterID else { throw SegmentDamage(name, "belongs to another cluster") }
    }

    init(header: [UInt8], named name: SegmentName) throws(CodingError) {
        guard header.starts(with: Self.magic + [Self.format]) else { throw CodingError("log segment") }
        var reader = ByteReader(header.dropFirst(Self.magic.count + 1), place: "log segment")
        (self.name, clusterID, schedule) = (name, try reader.blob(), try reader.varint())
        for number in name.header {
            guard try reader.varint() == number else { throw CodingError("log segment name") }
        }
        gap = try reader.string()
        for _ in 0..<(try reader.count()) {
            let gid = GroupID(try reader.varint())
            var cursor = Cursor(
                position: try reader.position(), logTime: try reader.varint(), completeAt: try reader.varint(),
                identity: try reader.blob())
            for _ in 0..<(try reader.count()) { cursor.addresses.append(try reader.string()) }
            cursors[gid] = cursor
        }
        for _ in 0..<(try reader.count()) {
            parts.append(
                Part(
                    gid: GroupID(try reader.varint()),
                    start: AppliedState(position: try reader.position(), logTime: try reader.varint()),
                    bootstrap: try reader.blob(), rows: try reader.blob()))
        }
        try reader.finish()
    }
}

/// The file name of a `LogSegment`. It has all that is needed to find the windows, so a listing reads no segment.
package struct SegmentName: Sendable, Hashable, Codable, CustomStringConvertible {
    private static let suffix: String = ".log"
    private static let folderSize: UInt64 = 10_000

    /// One more than its parent's. A root's is above all earlier ones.
    package var sequence: UInt64
    /// The sequence of its root.
    package var chain: UInt64
    /// The parent's checksum.
    var parent: UInt64 = 0
    /// The controller's applied index after the groups were read, or 0 if that is unknown. A backup with a higher one
    /// has all of this segment's entries.
    var controllerIndex: LogIndex = 0
    /// Every write that was acknowledged before this log time is in this segment or in an ancestor.
    package var time: Milliseconds = 0
    /// None of its entries has a later log time.
    package var lastTime: Milliseconds = 0
    var cluster: UInt64
    package var bytes: UInt64 = 0
    var checksum: UInt64 = 0

    static func tag(of clusterID: [UInt8]) -> UInt64 { clusterID.prefix(4).reduce(0) { $0 << 8 | UInt64($1) } }

    /// The fields that the file repeats.
    fileprivate var header: [UInt64] { [sequence, chain, parent, controllerIndex, time, lastTime] }

    package var description: String {
        let digits = String(sequence)
        let others = (header.dropFirst() + [cluster, bytes, checksum]).map { "-\($0)" }
        return String(repeating: "0", count: max(0, 8 - digits.count)) + digits + others.joined() + Self.suffix
    }

    package var folder: String { "\(sequence / Self.folderSize)" }
    package var path: String { "\(folder)/\(self)" }
}

extension SegmentName {
    package init?(path: String) {
        let name = path.split(separator: "/").last ?? ""
        let numbers = name.dropLast(Self.suffix.count).split(separator: "-").compactMap { UInt64($0) }
        guard numbers.count == 9, numbers.allSatisfy({ $0 < 1 << 62 }) else { return nil }
        self.init(
            sequence: numbers[0], chain: numbers[1], parent: numbers[2], controllerIndex: numbers[3], time: numbers[4],
            lastTime: numbers[5], cluster: numbers[6], bytes: numbers[7], checksum: numbers[8])
        guard self.path == path else { return nil }
    }
}

package struct SegmentDamage: Error, CustomStringConvertible {
    package let name: SegmentName
    package let description: String

    package init(_ name: SegmentName, _ problem: String) {
        (self.name, description) = (name, "the segment \(name) \(problem)")
    }
}
