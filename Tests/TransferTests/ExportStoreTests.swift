import Engines
import FlotillaSystem
import FlotillaTransfer
import Keyspace
import Synchronization
import Testing

@Suite struct ExportStoreTests {
    private func open(_ node: TestNode, epoch: UInt64? = 1, isWhole: Bool = false, formats: [String] = []) async throws
        -> UInt64
    {
        let subject = epoch.map {
            ExportStore.Subject(shard: ShardEpoch(shard: 1, epoch: $0), isFrozen: isWhole, isWhole: isWhole)
        }
        return try await node.exports.open(ExportTerms(formats: formats, receivers: 1)) {
            try await node.export($0, of: subject)
        }.id
    }

    private func readAll(_ node: TestNode, _ ticket: UInt64) async throws -> [[UInt8]] {
        var batches: [[UInt8]] = []
        for number in 0..<20 { batches.append(try await node.batch(ticket, BatchID(family: 0, number: number))) }
        return batches
    }

    @Test func slowReceiverOfASharedExportReadsFiles() async throws {
        let node = try TestNode(rows: [200])
        let (fast, slow) = (try await open(node), try await open(node))
        _ = try await node.finish(fast)
        let expected = try await readAll(node, fast)
        for _ in 0..<2 { node.exports.close(fast) }
        #expect(node.exports.count == 1 && node.disk.filesWritten.withLock { $0 } > 5)
        #expect(try await readAll(node, slow) == expected)
        node.exports.close(slow)
        try await eventually { directoryEntries("\(node.address)/staging") == [] }
    }

    @Test(arguments: ["serving", "frozen", "snapshot"], [false, true])
    func onlyAServingShardPausesOnASaturatedSender(subject: String, isSaturated: Bool) async throws {
        let node = try TestNode(rows: [200], isSaturated: isSaturated)
        defer { node.exports.removeAll() }
        let ticket = try await open(node, epoch: subject == "snapshot" ? nil : 1, isWhole: subject == "frozen")
        for step in [600, 476] as [UInt64] {
            node.clock.advance(step)
            _ = try await node.batch(ticket, BatchID(family: 0, number: 0))
        }
        let hasPaused = node.clock.sleeps.withLock { $0.contains(.milliseconds(1_200 - node.clock.now)) }
        #expect(hasPaused == (isSaturated && subject == "serving"))
    }

    @Test func unsuitableExportsAreNotShared() async throws {
        let node = try TestNode(rows: [200])
        defer { node.exports.removeAll() }
        let expected = try await readAll(node, open(node))
        let late = try await open(node)
        _ = try await open(node, epoch: 2)
        #expect(node.exports.count == 3)
        #expect(try await readAll(node, late) == expected)
        _ = try await open(node, isWhole: true)
        #expect(node.exports.count == 2, "it replaces the exports from before the freeze")
    }

    @Test(arguments: EngineName.durable) func nativeBatchesGoOnlyToTheirEngine(engine: EngineName) async throws {
        let node = try TestNode(engine, rows: [5])
        defer { node.exports.removeAll() }
        for formats in [node.engine.batchFormats, [ChunkFormat.portable]] {
            #expect(try await node.finish(open(node, formats: formats)).manifests.map(\.format) == [formats[0]])
        }
    }

    @Test func backupsDoNotUseTheLimitOfSnapshots() async throws {
        let node = try TestNode(rows: [200])
        defer { node.exports.removeAll() }
        for isBackup in [true, false] {
            node.isBackup = isBackup
            for _ in 1...8 { _ = try await open(node, epoch: nil) }
            await #expect(throws: KvError.self) { try await open(node, epoch: nil) }
        }
        #expect(node.exports.count == 16)
    }

    @Test func eachKindHasALimitAndIdleTicketsExpire() async throws {
        let node = try TestNode(rows: [200])
        for epoch in UInt64(1)...8 { _ = try await open(node, epoch: epoch) }
        let error = await #expect(throws: KvError.self) { try await open(node, epoch: 9) }
        #expect(error?.code == .busy)
        let snapshot = try await open(node, epoch: nil)
        node.clock.advance(21_000)
        await #expect(throws: KvError.self) { try await open(node, epoch: 9) }
        _ = try await open(node, epoch: 9)
        #expect(node.exports.count == 2)
        node.clock.advance(61_000)
        try await eventually { node.exports.count == 0 }
        await #expect(throws: KvError.self) { try await readAll(node, snapshot) }
    }
}
