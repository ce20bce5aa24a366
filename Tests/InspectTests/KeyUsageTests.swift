import Bytes
import EngineConformance
import Engines
import FlotillaDataModel
import FlotillaEngineFixtures
import FlotillaInspect
import FlotillaInspectCommands
import Foundation
import RaftLog
import Testing

@Suite struct KeyUsageTests {
    private func source(_ keys: [(String, Int)]) -> PrefixUsage.Source {
        { visit in for (key, bytes) in keys { Array(key.utf8).withUnsafeBytes { visit($0, bytes) } } }
    }

    private func rows(_ node: PrefixUsage) -> [PrefixUsage] { [node] + node.children.flatMap(rows) }
    private func name(_ node: PrefixUsage) -> String { String(decoding: node.prefix, as: UTF8.self) }

    @Test func elementSizesAreFoundInEveryBlock() {
        var sizes = ElementSizes()
        let ids: [UInt64] = (1...200).map { $0 * $0 * 2 }
        for id in ids {
            for suffix: UInt8 in [1, 2] {
                ([8] + bigEndianBytes(id) + [suffix]).withUnsafeBytes { sizes.add(row: $0, valueBytes: Int(id)) }
            }
        }
        #expect(ids.allSatisfy { sizes[$0] == 20 + 2 * Int($0) && sizes[$0 - 1] == 0 })
    }

    @Test func aDatabaseIsALevelOfItsOwn() throws {
        var options = PrefixUsage.Options()
        options.depth = 1
        let keys = [("a:b:c", 1), ("a/", 2), ("plain", 4), ("{db0}city", 8), ("{db0}u:1:x", 16), ("a:d", 32)]
        let usage = try PrefixUsage.read(source(keys), options)
        #expect(
            rows(usage).map { "\(name($0)) \($0.usage.bytes)" } == [" 63", "a: 33", "{db0} 24", "{db0}u: 16", "a/ 2"])
        #expect(usage.remainder.usage == KeyUsage(keys: 1, bytes: 4))
        options.prefix = Array("a:".utf8)
        #expect(rows(try PrefixUsage.read(source([keys[0], keys[5]]), options)).map(name) == ["a:", "a:b:"])
    }

    @Test func idsAreFolded() throws {
        var options = PrefixUsage.Options()
        options.foldsIDs = true
        let keys = (100..<200).flatMap { id in
            [
                ("user:\(id):feed", 9), ("user:\(id):feedback", 8), ("user:\(id)", 7), ("v2:sha256:\(id)abcdef", 1),
                ("task-meta-0f8fad5b-d9cb-469f-a165-70867728f\(id)", 5), ("{db0}{\(id)}:7:x", 3),
            ]
        }
        #expect(
            rows(try PrefixUsage.read(source(keys), options)).map { "\(name($0)) \($0.usage.keys)" } == [
                " 600", "user: 300", "user:*:feed 100", "user:*:feedback 100", "user:* 100", "task-meta-* 100",
                "{db0} 100", "{db0}{*}:*:x 100", "v2: 100", "v2:sha256: 100",
            ])
    }

    @Test(arguments: PrefixUsage.Order.allCases, 1...3)
    func countsStayExactWhenThePrefixesExceedTheTable(order: PrefixUsage.Order, seed: Int) throws {
        var random = SplitMix64(seed: UInt64(seed))
        func draw(_ heavy: String) -> [(String, Int)] {
            (0..<2_000).map { number in
                let id = random.next()
                return (["u:\(id):x", "\(id):x", "u:hot:\(id)", "\(heavy):\(id)"][number % 4], 1 + Int(id % 99))
            }
        }
        let (now, earlier) = (draw("new"), draw("old"))
        var options = PrefixUsage.Options()
        (options.capacity, options.order) = (32, order)
        let listed = rows(try PrefixUsage.read(source(now), since: source(earlier), options))
        #expect(Set(listed.map(name)) == ["", "u:", "u:hot:", "new:", "old:"])
        for row in listed {
            let sums = [now, earlier].map { keys in
                keys.filter { $0.0.hasPrefix(name(row)) }.reduce(KeyUsage.zero) { $0 + KeyUsage(keys: 1, bytes: $1.1) }
            }
            #expect(row.usage == sums[0] && row.growth == sums[0] - sums[1], "\(name(row))")
        }
    }

    @Test func treemapTilesAreProportionalAndDoNotOverlap() {
        let weights: [Double] = [400, 250, 150, 100, 60, 30, 9, 1]
        let tiles = Treemap.layout(weights, in: .init(x: 5, y: 7, width: 50, height: 20))
        #expect(tiles.map { ($0.width * $0.height).rounded() } == weights)
        for (number, a) in tiles.enumerated() {
            #expect(a.x >= 5 && a.y >= 7 && a.x + a.width < 55.001 && a.y + a.height < 27.001)
            #expect(tiles[..<number].allSatisfy { $0.x + $0.width < a.x + 0.001 || $0.y + $0.height < a.y + 0.001 })
        }
    }

    @Test(arguments: [EngineName.rocksdb, .lmdb, .sqlite], [100, 2_500, 9_000])
    func theEstimateMatchesACompaction(kind: EngineName, valueBytes: Int) throws {
        try withScratchDirectory { root in
            let (path, family, rows) = ("\(root)/node", FamilyID(1_000), (6 << 20) / valueBytes)
            try NodeFixture.makeGroup(path, kind)
            func compact(_ engine: any StorageEngine) throws {
                try #require(engine as? any CompactableEngine).rewrite(CompactionProgress())
            }
            func storage(after change: (any StorageEngine) throws -> Void) throws -> StorageReport {
                let engine = try kind.open("\(path)/engine")
                try change(engine)
                try engine.close()
                return try #require(try StoreReport.read(InspectedStore(path)).storage)
            }
            let before = try storage { engine in
                try engine.createFamily(family)
                var (puts, deletes) = (WriteBatch(), WriteBatch())
                for number in 0..<rows {
                    let key = bigEndianBytes(UInt64(number))
                    puts.put(family, key: key, value: NodeFixture.value(number, valueBytes))
                    if number % 2 == 0 { deletes.delete(family, key: key) }
                }
                try engine.write(puts, durability: .synced)
                try compact(engine)
                try engine.write(deletes, durability: .synced)
            }
            let after = try storage(after: compact)
            // Allocated bytes depend on the file system.
            let tables = after.files.levels?.dropFirst().reduce(0) { $0 + Int($1.bytes) }
            let actual = try #require(tables ?? after.files.pages.map { $0.total * $0.pageBytes })
            let predicted = try #require(before.compactedBytes)
            #expect(abs(Double(predicted) / Double(actual) - 1) < 0.2, "\(before), \(after)")
            #expect(before.reclaimableBytes == before.files.diskBytes - min(before.files.diskBytes, predicted))
            #expect((after.files.levels ?? []).allSatisfy { $0.tombstones == 0 })
            #expect(after.files.pages?.total ?? after.files.levels?.reduce(0) { $0 + Int($1.entries) } ?? 0 > 100)
        }
    }

    @Test(arguments: [EngineName.rocksdb, .lmdb, .sqlite]) func deletesLeaveTombstonesOrFreePages(kind: EngineName)
        throws
    {
        try withScratchDirectory { root in
            let engine = try #require(try kind.open(root) as? any InspectableEngine & CompactableEngine)
            var (puts, deletes) = (WriteBatch(), WriteBatch())
            for number: UInt8 in 1...100 {
                puts.put(FamilyID(1), key: [number], value: NodeFixture.value(Int(number), 20_000))
                if number <= 3 { deletes.delete(FamilyID(1), key: [number]) }
            }
            try engine.createFamily(FamilyID(1))
            try engine.write(puts, durability: .synced)
            try engine.rewrite(CompactionProgress())
            try engine.write(deletes, durability: .synced)
            try engine.close()
            let files = try #require(try kind.open(root, readOnly: true) as? any InspectableEngine).files()
            if let levels = files.levels {
                #expect(levels.map(\.tombstones) == [3, 0] && levels.map(\.entries) == [3, 100])
            } else {
                #expect((40_000...400_000).contains(try #require(files.pages).freeBytes))
            }
        }
    }

    @Test func deletedElementsAreNotUserData() throws {
        try Stores.with(.lmdb) { stores in
            func counts() throws -> [Int] {
                let store = try InspectedStore(stores.node)
                var rows = 0
                try store.scanDataRows(ReadProgress()) { _, _, _ in
                    rows += 1
                    return true
                }
                let summary = try #require(try StoreReport.read(store).summary)
                return [rows, summary.bytes, summary.deletedBytes]
            }
            let before = try counts()
            let family = try InspectedStore(stores.node).userShards()[0].family.family
            var batch = WriteBatch()
            for id: UInt64 in 1...3 {
                let prefix = [KeyRows.element] + bigEndianBytes(id)
                batch.put(family, key: prefix + [1], value: [])
                if id != 2 { batch.put(family, key: [KeyRows.garbage] + prefix, value: prefix) }
            }
            batch.put(family, key: KeyRows.userKey([1]), value: [ValueType.set.rawValue] + bigEndianBytes(2) + [1])
            let engine = try EngineName.lmdb.open("\(stores.node)/engine")
            try engine.write(batch, durability: .synced)
            try engine.close()
            #expect(try counts() == [before[0] + 2, before[1] + 20, 20])
        }
    }

    @Test func commandsWarnOfUnappliedEntries() throws {
        try withScratchDirectory { root in
            try NodeFixture.makeGroupWithUnappliedEntry("\(root)/replicas/node")
            for command in ["dump", "keys", "usage", "inspect"] {
                #expect(try SnapshotProgram.run(command, "\(root)/replicas/node").notes.contains("1 unapplied"))
            }
            #expect(try SnapshotProgram.run("inspect", root).notes.contains("\(root)/replicas/node"))
        }
    }

    @Test(arguments: [EngineName.rocksdb, .lmdb, .sqlite]) func damageNamesTheFile(kind: EngineName) throws {
        try Stores.with(kind) { stores in
            let engine = try kind.open("\(stores.node)/engine")
            try #require(engine as? any CompactableEngine).rewrite(CompactionProgress())
            try engine.close()
            let value = Data(NodeFixture.value(2, 9_000)[6_000..<6_016])
            for store in [stores.node, stores.snapshot] {
                var damaged: [String] = []
                for name in try Stores.checksums(store).keys {
                    let file = URL(fileURLWithPath: "\(store)/\(name)")
                    let data = try Data(contentsOf: file)
                    guard data.range(of: value) != nil else { continue }
                    try data.replacing(value, with: Data(count: 16)).write(to: file)
                    damaged.append(file.lastPathComponent)
                }
                for command in ["inspect", "usage", "dump"] {
                    let outcome = try SnapshotProgram.run(command, store)
                    #expect(outcome.code == 2 && damaged.contains(where: outcome.notes.contains), "\(outcome.notes)")
                }
            }
        }
    }

    @Test(arguments: EngineName.durable) func recoveringAnUnreadableKeyNeedsConsent(kind: EngineName) throws {
        try Stores.with(kind) { stores in
            let family = try InspectedStore(stores.node).userShards()[0].family.family
            var (batch, random) = (WriteBatch(), SplitMix64(seed: 77_777))
            let value = (0..<20_000).map { _ in UInt8(truncatingIfNeeded: random.next()) }
            batch.put(family, key: [0xff], value: value)
            let engine = try kind.open("\(stores.node)/engine")
            try engine.write(batch, durability: .synced)
            try engine.compactFiles()
            try engine.close()
            for name in try Stores.checksums(stores.node).keys {
                let file = URL(fileURLWithPath: "\(stores.node)/\(name)")
                var data = try Data(contentsOf: file)
                guard let found = data.range(of: Data(value[10_000..<10_016])) else { continue }
                data[found.lowerBound] ^= 1
                try data.write(to: file)
            }
            let recovery = try ForcedRecovery(stores.node)
            let refusal = #expect(throws: EngineError.self) { try recovery.check(acceptsDamage: false) }
            #expect(refusal?.description.contains("--accept-damage") == true)
            try recovery.check(acceptsDamage: true)
        }
    }
}
