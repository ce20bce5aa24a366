import FlotillaClientCore
import Keyspace
import Testing

@Suite struct SlotRangeTests {
    @Test(arguments: [
        ("u{1}a", "u{1}b", true), ("u{1}", "u{1~", true), ("u{1}", "u{1~a", false), ("u{1}", "u{2}", false),
        ("u{1}", "", false), ("u{}a", "u{}b", false), ("u{1", "u{1}", false), ("a", "b", false),
    ])
    func recognizesRangesWithinOneTag(start: String, end: String, isFixed: Bool) {
        #expect(Slot.isFixed(from: Array(start.utf8), to: Array(end.utf8)) == isFixed)
    }

    @Test func everyKeyOfAFixedRangeHasTheSlotOfItsStart() {
        var keys: [[UInt8]] = [[]]
        for _ in 0..<5 { keys = [[]] + "a{}~".utf8.flatMap { byte in keys.map { [byte] + $0 } } }
        let slots = keys.map { Slot.of($0) }
        var ranges = 0
        for start in keys.indices {
            for end in start..<keys.count where Slot.isFixed(from: keys[start], to: keys[end]) {
                ranges += 1
                #expect(slots[start..<end].allSatisfy { $0 == slots[start] })
            }
        }
        #expect(ranges > 100)
    }
}
