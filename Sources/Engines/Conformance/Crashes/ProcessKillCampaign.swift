package import Engines
internal import Foundation

/// kill -9 in the middle of writing, and a look at what is left.
package struct ProcessKillCampaign: Sendable {
    package let kind: EngineName
    private let child: ChildProgram

    package init(_ kind: EngineName, in child: ChildProgram) { (self.kind, self.child) = (kind, child) }

    /// Prints a summary, and passes each failure to `onFailure`.
    package func summarize(rounds: Int, onFailure: (String) -> Void) {
        var (batches, failures) = (0, 0)
        for number in 0..<rounds {
            do { batches += try round(number) } catch {
                failures += 1
                onFailure("\(error)")
            }
        }
        say("\(kind) kill: \(rounds) rounds, \(batches) batches found, \(failures) failed")
    }

    /// One round: two lives in one directory, the second of which begins with what the first one left.
    /// Returns the batches that were there.
    @discardableResult
    package func round(_ round: Int) throws -> Int {
        try withScratchDirectory { directory in
            var batches = 0
            for life in 0..<2 {
                let seed = UInt64(round * 2 + life + 1)
                let place = "\(kind), round \(round), life \(life)"
                let lines = Int(seed * 7 % 40) + 2
                let outcome = try child.run(
                    ["write", kind.rawValue, directory, "\(seed)"], killAfterLines: lines)
                guard outcome.end == .signalled(SIGKILL) else {
                    throw BrokenRule("\(place): the writer ended by itself: \(outcome.end) \(outcome.lines.last ?? "")")
                }
                var promises = Promises()
                for line in outcome.lines { promises.hear(line) }
                do { batches += try look(directory, NumberedBatches(seed: seed), promises, empty: life == 0) } catch {
                    throw BrokenRule("\(place): \(error)")
                }
            }
            return batches
        }
    }

    private func look(
        _ directory: String, _ batches: NumberedBatches, _ promises: Promises, empty: Bool
    ) throws -> Int {
        let engine = try kind.open(directory)
        let head = try batches.check(engine, promises)
        if empty {
            var batch = WriteBatch()
            for family in NumberedBatches.lasting { batch.deleteRange(family, from: [0], to: nil) }
            try engine.write(batch, durability: .synced)
        }
        try engine.close()
        return head
    }
}
