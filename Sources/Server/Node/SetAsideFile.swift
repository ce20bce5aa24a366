internal import Engines
internal import FlotillaDataModel
internal import FlotillaSharding
internal import FlotillaTransfer
internal import FoundationEssentials
internal import Keyspace
internal import RaftLog

/// Saves the readable rows of a damaged copy as JSON lines, outside the engine, before a repair replaces them.
struct SetAsideFile: ~Copyable {
    /// `Data` is encoded as base64.
    private struct Line: Encodable {
        /// "key" for a user's string; "internal" and "state" rows are saved as they are stored.
        var kind: String
        var key: Data
        var value: Data
        var expiresAt: UInt64?
        var version: UInt64?
    }

    private static let bufferBytes: Int = 1 << 20

    private let file: FilePieces
    private let space: TransferSpace
    private let encoder: JSONEncoder = JSONEncoder()
    private var buffer: Data = Data()

    /// Returns the file's path. A retry of the same repair keeps the first file.
    static func write(_ scope: CheckScope, foundAt index: LogIndex, of node: Node<some StateMachine>) throws -> String {
        let directory: String = "\(node.options.directory)/set-aside"
        let path: String = "\(directory)/\(scope.shard.map { "shard-\($0)" } ?? scope.name).at-\(index).jsonl"
        if fileExists(path) { return path }
        let partial: String = "\(directory)/partial"
        try makeDirectories(directory)
        defer { _ = unlinkFile(partial) }
        let snapshot: any ReadSnapshot = try node.engine.snapshot()
        defer { snapshot.close() }
        var writer: SetAsideFile = try SetAsideFile(partial, space: node.transferSpace)
        for row in scope.restrict(try SnapshotHeader.read(node.layout, in: snapshot).header).stateRows {
            try writer.append(Line(kind: "state", key: Data(row.key), value: Data(row.value)))
        }
        if let shard = scope.shard, let family = try GroupReader(node.layout, in: snapshot).family(shard) {
            // The rows behind an unreadable block are reached from the other end.
            if let stop = try writer.append(family, from: [], reverse: false, in: snapshot) {
                _ = try writer.append(family, from: stop, reverse: true, in: snapshot)
            }
        }
        try writer.flush()
        try syncFile(partial)
        try FileManager.default.moveItem(atPath: partial, toPath: path)
        try syncDirectory(directory)
        return path
    }

    private init(_ path: String, space: TransferSpace) throws {
        try writeFile(path, [])
        file = try FilePieces(writing: path, from: 0)
        self.space = space
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    }

    /// Returns the key at which damage ended a forward scan, or `nil` if every row was read.
    private mutating func append(
        _ family: FamilyID, from lower: [UInt8], reverse: Bool, in view: any ReadView
    ) throws -> [UInt8]? {
        var reached: [UInt8] = lower
        do {
            let cursor: any Cursor = try view.cursor(family, lower: lower, upper: nil, reverse: reverse)
            while let (key, line) = try cursor.next({ (Array($0), Self.line($0, $1)) }) {
                try append(line)
                reached = key + [0]
            }
            return nil
        } catch let error as EngineError where error.isDamage {
            return reached
        }
    }

    private static func line(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Line {
        guard key.first == KeyRows.user, KeyRows.isRecord(value), KeyRows.type(ofFlags: value.first) == .string else {
            return Line(kind: "internal", key: Data(key), value: Data(value))
        }
        return Line(
            kind: "key", key: Data(key.dropFirst()), value: Data(KeyRows.value(ofRecord: value)),
            expiresAt: KeyRows.end(ofRecord: value), version: KeyRows.version(ofRecord: value))
    }

    private mutating func append(_ line: Line) throws {
        buffer += try encoder.encode(line)
        buffer.append(UInt8(ascii: "\n"))
        if buffer.count >= Self.bufferBytes { try flush() }
    }

    private mutating func flush() throws {
        guard space.hasSpace else { throw KvError(.noSpace, "the old rows cannot be set aside; free disk space") }
        try buffer.withUnsafeBytes { try file.write($0) }
        buffer.removeAll(keepingCapacity: true)
    }
}
