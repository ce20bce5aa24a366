import Engines
import Testing

@Suite struct CheckpointPaceTests {
    /// Four MiB at a time on a good disk, two on one where they take long, and four again once they don't.
    @Test func aDiskThatTakesLongGetsLessAtATime() {
        var pace = CheckpointPace()
        #expect([1_023, 1_024].map { pace.wrote(to: $0) } == [false, true])
        for expected: Int32 in [512, 512] {
            pace.beginPass()
            pace.endPass(moved: pace.end, after: .milliseconds(400))
            #expect(pace.step == expected)
        }
        // The log begins anew.
        #expect([511, 512].map { pace.wrote(to: $0) } == [false, true])
        for _ in 0..<3 { pace.endPass(moved: nil, after: .milliseconds(10)) }
        #expect(pace.step == 1_024)
    }

    /// While a pass moves 16,000 pages writers may add 8,000: then the next one is half as long.
    @Test func writersWaitOnlyWhereTheyOutrunAPass() {
        var pace = CheckpointPace()
        func waits(at end: Int32) -> Bool {
            _ = pace.wrote(to: end)
            return pace.takePause()
        }
        let before = waits(at: 16_000)
        pace.beginPass()
        let during = [24_000, 24_001].map(waits)
        let again = pace.takePause()
        pace.endPass(moved: 16_000, after: .milliseconds(80))
        let after = waits(at: 30_000)
        #expect([before] + during + [again, after] == [false, false, true, false, false])
    }

    @Test func writersNeverWaitForWhatALongReaderHasKeptInTheLog() {
        #expect(!CheckpointPace.hasCaughtUp((frames: 100_000, moved: 3_000)))
        #expect(CheckpointPace.hasCaughtUp((frames: 100_000, moved: 99_900)))
    }

    @Test func aWriterWaitsByWhatItHasWritten() {
        var pace = CheckpointPace()
        let pauses = [20_000, 20_010, 100].map { (end: Int32) in
            _ = pace.wrote(to: end)
            return pace.pause
        }
        #expect(pauses == [.milliseconds(250), .milliseconds(7), .milliseconds(25)])
    }

    /// What is left after the last pass is moved while all writers wait. A pass of sixteen MiB must not leave as much again.
    @Test func thePassesBeforeTheLastStepGetShorter() {
        var pace = CheckpointPace()
        var end: Int32 = 4_096
        _ = pace.wrote(to: end)
        var added: [Int32] = []
        for _ in 0..<4 {
            pace.beginPass(isLast: true)
            let began = end
            var waits = false
            while !waits {
                end += 64
                _ = pace.wrote(to: end)
                waits = pace.takePause()
            }
            pace.endPass(moved: began, after: .milliseconds(80))
            added.append(end - began)
        }
        #expect(added == [2_112, 1_088, 576, 576])
    }
}
