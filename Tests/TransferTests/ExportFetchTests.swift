import Engines
import FlotillaSystem
import FlotillaTransfer
import Keyspace
import Synchronization
import Testing

@Suite struct ExportFetchTests {
    @Test(arguments: EngineName.durable, EngineName.durable)
    func fastReceiverNeedsNoFiles(source: EngineName, target: EngineName) async throws {
        // RocksDB needs two tables for the first family.
        let (sender, receiver) = (try TestNode(source, rows: [600, 0, 3], valueBytes: 32 << 10), try TestNode(target))
        try await receiver.fetch(from: sender)
        #expect(try receiver.hashes() == sender.hashes())
        #expect(sender.disk.filesWritten.withLock { $0 } + receiver.disk.filesWritten.withLock { $0 } == 0)
    }

    @Test(arguments: EngineName.durable, EngineName.durable)
    func receiverOnTheSameHostGetsFiles(source: EngineName, target: EngineName) async throws {
        let (sender, receiver) = (try TestNode(source, rows: [600, 0, 3], valueBytes: 32 << 10), try TestNode(target))
        var (sentBytes, copiedBytes) = (0, UInt64(0))
        sender.isOnSameHost = true
        sender.intercept = { [unowned receiver] _, _, bytes in
            sentBytes += bytes.count
            copiedBytes = receiver.throttle.rebuildProgress?.copiedBytes ?? 0
            return true
        }
        try await receiver.fetch(from: sender)
        #expect(try receiver.hashes() == sender.hashes() && copiedBytes > 18 << 20)
        #expect(sentBytes < 4_096)
        try await eventually { directoryEntries("\(sender.address)/staging") ?? [] == [] }
    }

    @Test(arguments: [("/staging/", "/engine1/"), ("out-", "kept"), ("transfer", "../../..")], EngineName.durable)
    func referenceOutsideAnExportIsRefused(change: (old: String, new: String), engine: EngineName) async throws {
        let (sender, receiver) = (try TestNode(engine, rows: [5]), try TestNode(engine))
        sender.isOnSameHost = true
        sender.intercept = { _, _, bytes in
            guard !bytes.isEmpty else { return true }
            bytes.replace(change.old.utf8, with: change.new.utf8)
            let checksum = bytes[16...].withUnsafeBytes { crc32c($0) }
            withUnsafeBytes(of: checksum.littleEndian) { bytes.replaceSubrange(12..<16, with: $0) }
            return true
        }
        let error = await #expect(throws: EngineError.self) { try await receiver.fetch(from: sender) }
        #expect(error?.description.contains("the file reference") == true)
    }

    @Test(arguments: [false, true]) func slowReceiverOnTheSameHostGetsFilesIfTheyFit(fit: Bool) async throws {
        let (sender, receiver) = (try TestNode(rows: [200]), try TestNode())
        sender.isOnSameHost = true
        if !fit { sender.disk.spare.withLock { $0 = 0 } }
        // This receiver waits for the end of the export before it reads.
        receiver.disk.spare.withLock { $0 = 1 << 20 }
        try await receiver.fetch(from: sender)
        #expect(try receiver.hashes() == sender.hashes())
        #expect((sender.disk.filesWritten.withLock { $0 } > 5) == fit)
    }

    @Test func rowsAreVerifiedAndReportedBeforeTheExportEnds() async throws {
        let (sender, receiver) = (try TestNode(rows: [400], valueBytes: 32 << 10), try TestNode())
        var progress: NodeStatus.Rebuild?
        sender.intercept = { [unowned receiver] id, _, _ in
            guard id.number == 10 else { return true }
            progress = receiver.throttle.rebuildProgress
            // The counter adds verified bytes to the received ones.
            try await eventually { receiver.throttle.transferredBytes.load(ordering: .relaxed) > 11 << 20 }
            return true
        }
        try await receiver.fetch(from: sender)
        #expect(progress.map { ($0.copiedBytes >> 20, $0.totalBytes >> 20) == (6, 12) } == true)
        #expect(receiver.throttle.rebuildProgress == nil)
    }

    @Test(arguments: [false, true]) func brokenAndDamagedBatchesAreReadAgain(isOld: Bool) async throws {
        let (sender, receiver) = (try TestNode(rows: [200, 5]), try TestNode())
        var offsets: [UInt64] = []
        sender.isOld = isOld
        sender.intercept = { id, offset, bytes in
            guard id.number == 6 else { return true }
            offsets.append(offset)
            if offsets.count == 1 { bytes[30] ^= 1 }
            if offsets.count == 2 { bytes.removeSubrange(50...) }
            return offsets.count != 2
        }
        try await receiver.fetch(from: sender)
        #expect(try receiver.hashes() == sender.hashes())
        #expect(offsets == [0, 0, 50])
    }

    @Test(arguments: ["damage", "silence", "refusal"])
    func failingSenderIsReplaced(fault: String) async throws {
        let (first, second, receiver) = (try TestNode(rows: [300]), try TestNode(rows: [200]), try TestNode())
        first.intercept = { [clock = receiver.clock] id, _, bytes in
            guard id.number == 6 else { return true }
            if fault == "damage" { bytes[30] ^= 1 }
            for _ in 0..<10_000 where fault == "silence" {
                clock.advance(100)
                try await Task.sleep(for: .milliseconds(5))
            }
            return true
        }
        first.confirm = {
            let offer = try await $0.export($1)
            if fault == "refusal" { throw KvError(.unavailable, "the replicas differ") }
            return offer
        }
        try await receiver.fetch(from: first, second)
        #expect(try receiver.hashes() == second.hashes())
        try await eventually { first.exports.count + second.exports.count == 0 }
    }

    @Test(arguments: [1, 100] as [UInt64]) func confirmationTimeoutGrowsWithTheExport(gibibytes: UInt64) async throws {
        let (sender, receiver) = (try TestNode(rows: [5]), try TestNode())
        sender.estimatedBytes = gibibytes << 30
        sender.willFinish = { [clock = receiver.clock] in
            clock.advance(1_800_000)
            // Each new sleep shows that the receiver has checked its timeout, and waits on.
            for _ in 0..<3 {
                clock.sleeps.withLock { $0 = [] }
                try await eventually {
                    clock.advance(500)
                    return clock.sleeps.withLock { $0.contains(.milliseconds(500)) }
                }
            }
        }
        let result: Void? = try? await receiver.fetch(from: sender)
        #expect((result != nil) == (gibibytes == 100))
    }

    @Test func manySmallRowsDoNotDistortTheProgress() async throws {
        let (sender, receiver) = (try TestNode(rows: [100, 0], valueBytes: 32 << 10), try TestNode())
        var small = WriteBatch()
        for number in 0..<5_000 { small.put(sender.contents[0], key: "a\(number)".utf8, value: [1]) }
        try sender.engine.write(small, durability: .buffered)
        var totals: Set<UInt64?> = []
        sender.intercept = { [unowned receiver] _, _, _ in
            totals.insert(receiver.throttle.rebuildProgress.map { $0.totalBytes >> 20 })
            return true
        }
        try await receiver.fetch(from: sender)
        #expect(totals == [3])
    }

    @Test func repeatedBatchIsRefused() async throws {
        let (sender, receiver) = (try TestNode(rows: [200]), try TestNode())
        var previous: [UInt8] = []
        sender.intercept = { id, _, bytes in
            if id.number == 6 { bytes = previous } else { previous = bytes }
            return true
        }
        let error = await #expect(throws: KvError.self) { try await receiver.fetch(from: sender) }
        #expect(error?.message.contains("out of order") == true)
    }

    @Test(arguments: EngineName.durable.filter { $0 != .rocksdb })
    func pagesOfADiscardedCopyCountAsFree(engine: EngineName) async throws {
        let (sender, receiver) = (
            try TestNode(rows: [100], valueBytes: 8_000), try TestNode(engine, rows: [200], valueBytes: 8_000)
        )
        try receiver.engine.compact()
        try receiver.engine.dropFamily(receiver.contents[0])
        for _ in 0..<100 { _ = try receiver.engine.reclaim() }
        receiver.disk.spare.withLock { $0 = 100_000 }
        try await receiver.fetch(from: sender)
        #expect(try receiver.hashes() == sender.hashes())
    }

    @Test func lowEstimateDoesNotFillTheDisk() async throws {
        let (sender, receiver) = (try TestNode(rows: [900], valueBytes: 64 << 10), try TestNode())
        sender.estimatedBytes = 1
        receiver.disk.spare.withLock { $0 = 50 << 20 }
        await #expect(throws: TransferError.self) { try await receiver.fetch(from: sender) }
        #expect(try receiver.engine.statistics().storageBytes < 8 << 20)
    }

    @Test func copyWithAnotherHashIsRefused() async throws {
        let (sender, receiver) = (try TestNode(rows: [200]), try TestNode())
        sender.confirm = {
            var offer = try await $0.export($1)
            offer.manifests[0].contentHash = ContentHash(count: 200, high: 1, low: 1).description
            return offer
        }
        let error = await #expect(throws: KvError.self) { try await receiver.fetch(from: sender) }
        #expect(error?.code == .copyDiffers)
    }

    @Test(arguments: [1, 200]) func receiverFollowsAVerifierThatStartsOver(rows: Int) async throws {
        let (sender, receiver) = (try TestNode(rows: [rows, 30]), try TestNode())
        sender.confirm = {
            _ = try await $0.export($1)
            $0.contents.reverse()
            return try await $0.export($1, at: 2)
        }
        try await receiver.fetch(from: sender)
        #expect(try receiver.hashes() == sender.hashes())
    }

    @Test(arguments: EngineName.durable) func senderWithoutSpaceScansAgain(engine: EngineName) async throws {
        let (sender, receiver) = (try TestNode(engine, rows: [200, 0, 90]), try TestNode(engine))
        sender.disk.spare.withLock { $0 = 0 }
        // This receiver asks for the exact size first.
        receiver.disk.spare.withLock { $0 = 1 << 20 }
        try await receiver.fetch(from: sender)
        #expect(try receiver.hashes() == sender.hashes())
        #expect(sender.disk.filesWritten.withLock { $0 } == 0)
    }

    @Test func receiverWithoutSpaceLoadsNothing() async throws {
        let (sender, receiver) = (try TestNode(rows: [200]), try TestNode())
        let families = try receiver.engine.families()
        receiver.disk.spare.withLock { $0 = 10_000 }
        await #expect(throws: TransferError.self) { try await receiver.fetch(from: sender) }
        #expect(try receiver.engine.families() == families)
        #expect(receiver.transferSpace.lacksSpaceToCatchUp(needsShard: false))
    }
}

func eventually(_ condition: () -> Bool, sourceLocation: SourceLocation = #_sourceLocation) async throws {
    for _ in 0..<12_000 {
        if condition() { return }
        try await Task.sleep(for: .milliseconds(5))
    }
    Issue.record("the condition never held", sourceLocation: sourceLocation)
}
