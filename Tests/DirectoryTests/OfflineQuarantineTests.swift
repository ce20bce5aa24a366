import Engines
import FlotillaInspect
import FlotillaSharding
import Foundation
import Keyspace
import RaftLog
import Testing

/// Offline tools on a replica that stopped before its repair.
@Suite struct OfflineQuarantineTests {
    private func withQuarantine(
        _ kind: EngineName, _ scope: CheckScope = .shard(0), _ body: (_ root: String, _ node: String) throws -> Void
    ) throws {
        try withTemporaryDirectory { root in
            do {
                let cluster = try SmallCluster(root, kind)
                let node = try unwrapped(cluster.groups[100])
                var batch = WriteBatch()
                node.layout.putStaged(
                    ReplicaMarks.quarantineName(scope), ReplicaMarks.Quarantine(index: 5).row, in: &batch)
                try node.engine.write(batch, durability: .synced)
                try cluster.close()
            }
            try body(root, "\(root)/group-100")
        }
    }

    private func quarantined(_ path: String) throws -> [String]? {
        try StoreReport.read(InspectedStore(path)).groups.first?.quarantined
    }

    private func expectRefusal(_ body: () throws -> Void) {
        let error = #expect(throws: EngineError.self) { try body() }
        #expect(error?.description.contains("has quarantined") == true)
    }

    @Test(arguments: EngineName.durable, [CheckScope.shard(0), .metadata])
    func noCopyHidesTheQuarantine(kind: EngineName, scope: CheckScope) throws {
        try withQuarantine(kind, scope) { root, node in
            let (out, all) = ("\(root)/out", ["\(root)/controller", node, "\(root)/group-101"])
            expectRefusal { _ = try ArchiveMaker.backUp(from: all, to: out, madeBy: "test", createdAtMs: 1) }
            expectRefusal { _ = try ArchiveMaker.save(from: node, to: out, madeBy: "test", createdAtMs: 1) }
            expectRefusal { _ = try OfflineCopy.convert(from: node, to: out, engine: kind == .lmdb ? .sqlite : .lmdb) }
            #expect(!FileManager.default.fileExists(atPath: out))
            _ = try OfflineCopy.checkpoint(from: node, to: out)
            #expect(try quarantined(out) == [scope.name])
        }
    }

    @Test(arguments: EngineName.durable) func recoveryNeedsConsentAndLiftsTheQuarantine(kind: EngineName) throws {
        try withQuarantine(kind) { _, node in
            let incarnation = Incarnation(high: 9, low: 9)
            expectRefusal { _ = try ForcedRecovery(node).force(life: incarnation, time: 1) }
            #expect(try quarantined(node) == ["shard/0"])
            _ = try ForcedRecovery(node).force(life: incarnation, time: 1, acceptsDamage: true)
            #expect(try quarantined(node) == nil)
        }
    }
}
