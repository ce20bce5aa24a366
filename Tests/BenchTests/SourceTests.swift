import Engines
import FlotillaBench
import FlotillaSystem
import Foundation
import Testing

@Suite final class SourceTests: Sendable {
    private let directory: String
    /// Has strings, collections and TTLs.
    private let archives: String = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .deletingLastPathComponent().appendingPathComponent("Fixtures/archive-3-users").path

    init() throws { directory = try makeScratchDirectory() }
    deinit { removeTree(directory, itself: true) }

    private func plan(keys: Int? = nil) -> BenchPlan {
        var plan = BenchPlan()
        (plan.batches, plan.seconds, plan.keys) = ([3], 0.01, keys)
        return plan
    }

    /// The workloads check the size of every value that they read.
    @Test(arguments: [nil, 1] as [Int?]) func workloadsReadTheCopiedRows(keys: Int?) throws {
        var plan = plan(keys: keys)
        plan.workloads = [.get, .getMiss, .multiGet, .scan, .ycsbE, .queue]
        let copy = try SourceCopy.make(from: "\(archives)/backup", in: directory, for: plan)
        #expect(copy.rows == keys ?? copy.availableRows)
        plan.use(copy)
        let runner = RoundRunner(SubjectName(.memory), plan, directory: "\(directory)/run")
        defer { try? runner.unload() }
        for cell in plan.cells(plan.valueSizes[0]) {
            try runner.prepare(cell)
            #expect(try #require(try runner.round(cell, number: 0)).keys > 0)
        }
    }

    @Test func aDamagedFileIsNamedBeforeAnythingIsCopied() throws {
        let source = "\(directory)/snapshot"
        try FileManager.default.copyItem(atPath: "\(archives)/snapshot", toPath: source)
        let chunk = "\(source)/group-100/2/0.chunk"
        var bytes = try readFile(chunk, limit: 1 << 20)
        bytes[bytes.count / 2] ^= 1
        try writeFile(chunk, bytes)
        let error = #expect(throws: (any Error).self) {
            try SourceCopy.make(from: source, in: self.directory, for: self.plan())
        }
        #expect(String(describing: error).contains(chunk))
        #expect(directoryEntries(directory) == ["snapshot"])
    }

    @Test func aRunThatDoesNotFitIsRefusedBeforeAnythingIsCopied() {
        var plan = plan()
        (plan.workloads, plan.fillBytes) = ([.memory], 1 << 60)
        let error = #expect(throws: (any Error).self) {
            try SourceCopy.make(from: "\(self.archives)/snapshot", in: self.directory, for: plan)
        }
        #expect(String(describing: error).contains("use --directory on a larger disk"))
        #expect(directoryEntries(directory) == [])
    }
}
