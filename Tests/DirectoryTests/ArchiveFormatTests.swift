import Engines
import FlotillaInspect
import Keyspace
import RaftLog
import Testing

@Suite struct ArchiveFormatTests {
    /// Writes an archive with one empty group for each cluster version, and opens it.
    private func archive(at path: String, versions: [UInt8]) throws -> Archive {
        let writer = try ArchiveWriter(
            path, ArchiveManifest(kind: .backup, clusterId: "", createdAtMs: 1, madeBy: "test"))
        for (index, version) in versions.enumerated() {
            let row = SnapshotHeader.Row(
                key: [GroupLayout.statePrefix] + bytes("version"), value: [0, 0, 0, 0, 0, 0, 0, version])
            let header = SnapshotHeader(
                applied: AppliedState(position: .zero, logTime: 0), membership: .none,
                stateRows: version == 2 ? [] : [row], families: [])
            try writer.add(
                role: index == 0 ? "controller" : "group", gid: GroupID(UInt64(index)), nodeId: 0, engine: .lmdb,
                header: header, families: [])
        }
        try writer.seal()
        return try Archive(path)
    }

    @Test(
        arguments: [
            ([2, 2], 1), ([3, 2], 2), ([2, 3], 2), ([3, 3], 2), ([4, 3], 3), ([2, 4], 3), ([4, 5], 4), ([6, 5], 5),
        ]
            as [([UInt8], Int)])
    func newestGroupDeterminesFormat(versions: [UInt8], format: Int) throws {
        try withTemporaryDirectory { root in
            let written = try archive(at: "\(root)/archive", versions: versions)
            #expect(written.manifest.format == format)
        }
    }

    @Test func unknownClusterVersionIsRefused() throws {
        try withTemporaryDirectory { root in
            let error = #expect(throws: EngineError.self) { try archive(at: "\(root)/archive", versions: [99]) }
            #expect(error.map { "\($0)" }?.contains("cluster version 99") == true)
        }
    }
}
