package import Keyspace

extension Slot {
    /// Whether every key in `start..<end` has the hash tag of `start`. An empty `end` is unbounded.
    package static func isFixed(from start: [UInt8], to end: [UInt8]) -> Bool {
        guard !end.isEmpty, isFixed(byPrefix: start), let open = start.firstIndex(of: UInt8(ascii: "{")),
            let close = start[open...].firstIndex(of: UInt8(ascii: "}"))
        else { return false }
        let afterTag: [UInt8] = start[..<close] + [start[close] + 1]
        return !afterTag.lexicographicallyPrecedes(end)
    }
}
