import Engines
import FlotillaSystem
import Glibc
import Testing

@Suite struct LongWorkTests {
    @Test func othersGetThreeQuartersOfTheTimeWithinReason() {
        #expect(SliceRest.long.duration(after: .milliseconds(2)) == .milliseconds(6))
        #expect(SliceRest.long.duration(after: .seconds(1)) == .milliseconds(50))
    }

    @Test func onACrowdedMachineOthersGetMore() {
        #expect(SliceRest.long.duration(after: .milliseconds(2), isCrowded: true) == .milliseconds(24))
        #expect(SliceRest.long.duration(after: .seconds(1), isCrowded: true) == .milliseconds(200))
    }

    @Test func aMachineIsCrowdedWhileLessThanOneProcessorIsIdle() {
        var crowding = Crowding()
        let looks = [
            ("100.00 150.00\n", false), ("101.00 150.90\n", true), ("101.10 151.10\n", true),
            ("102.00 152.00\n", false),
            ("103.00 152.00\n", true), ("", false), ("104.00 0.00\n", false), ("105.00 0.00\n", false),
        ]
        for (uptime, isCrowded) in looks {
            crowding.look(uptime)
            #expect(crowding.isCrowded == isCrowded, "after \(uptime)")
        }
    }

    /// Checkpoints and backups are other names of RocksDB's tables.
    @Test func aFileLosesItsBlocksOnlyWithItsLastName() throws {
        try withTemporaryDirectory { directory in
            let (one, other) = ("\(directory)/one", "\(directory)/other")
            try writeFile(one, [UInt8](repeating: 1, count: 5 << 20))
            try linkOrCopy(one, to: other)
            let file = open(one, O_WRONLY | O_CLOEXEC)
            defer { close(file) }
            #expect(GradualRemoval.remove(one) && !fileExists(one))
            GradualRemoval.shrink(file)
            #expect(fileBytes(other) == 5 << 20)
            #expect(!GradualRemoval.remove(one) && !GradualRemoval.remove(directory))
            try writeFile(one, [UInt8](repeating: 1, count: 5 << 20))
            let alone = open(one, O_WRONLY | O_CLOEXEC)
            defer { close(alone) }
            #expect(unlinkFile(one))
            GradualRemoval.shrink(alone)
            #expect(lseek(alone, 0, SEEK_END) == 2 << 20)
        }
    }

    @Test func whatWaitsToBeRemovedIsNeverMuchOfWhatIsFree() {
        #expect(GradualRemoval.mayHold(512 << 20, beside: 8 << 30))
        #expect(!GradualRemoval.mayHold(1, beside: 7 << 30))
        #expect(!GradualRemoval.mayHold(20 << 30, beside: 9 << 30))
    }
}
