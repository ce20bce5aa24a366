internal import DequeModule

/// The applied entries that a replica keeps until they are archived.
///
/// They are released in small steps, because deleting a long range stalls the writer of some engines.
struct UnarchivedLog: Sendable {
    private static let stepBytes: Int = 256 << 10

    /// Compaction stops here.
    private(set) var floor: LogIndex = 0
    /// `.max` once archiving has ended.
    var archived: LogIndex = 0
    /// More steps are due.
    private(set) var isDraining: Bool = false
    private var steps: Deque<(through: LogIndex, bytes: Int)> = []
    private var stepsBytes: Int = 0
    private var last: (through: LogIndex, bytes: Int) = (0, 0)

    var hasEnded: Bool { archived == .max && steps.isEmpty }

    mutating func add(through index: LogIndex, bytes: Int) {
        last = (index, last.bytes + bytes)
        guard last.bytes >= Self.stepBytes else { return }
        steps.append(last)
        stepsBytes += exchange(&last.bytes, with: 0)
    }

    /// Releases the entries that are archived or exceed `bytesMax`: one step, and further ones up to `allowance` bytes.
    mutating func release(bytesMax: Int, allowance: Int) {
        var released = 0
        while let step = steps.first, step.through <= archived || stepsBytes > bytesMax {
            guard released <= allowance else { return isDraining = true }
            steps.removeFirst()
            (floor, stepsBytes, released) = (max(floor, step.through), stepsBytes - step.bytes, released + step.bytes)
        }
        (floor, isDraining) = (max(floor, min(archived, last.through)), false)
    }
}
