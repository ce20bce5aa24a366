internal import Synchronization

/// Whether the machine has no processor time to spare: whatever long work takes then, it takes from those who are served.
///
/// A process that is held to a part of a larger machine sees the whole one, and so is seldom crowded.
package struct Crowding: Sendable {
    /// In seconds. The system counts in hundredths.
    private static let interval = 0.25
    /// Processors that are idle, on average. Those who wait for each other's syncs never use all.
    private static let spareMin = 1.0

    private var last: (up: Double, idle: Double)?
    package private(set) var isCrowded = false

    package init() {}

    /// - Parameter uptime: what `/proc/uptime` says: seconds since the start, and those that all processors were idle (proc(5)).
    package mutating func look(_ uptime: String) {
        let numbers = uptime.split(whereSeparator: \.isWhitespace).compactMap { Double($0) }
        guard numbers.count == 2 else { return isCrowded = false }
        let (up, idle) = (numbers[0], numbers[1])
        if let last {
            guard up - last.up >= Self.interval else { return }
            // Some containers say 0 for ever.
            isCrowded = idle > 0 && idle - last.idle < (up - last.up) * Self.spareMin
        }
        last = (up, idle)
    }

    private static let machine = Mutex((crowding: Crowding(), nextLook: ContinuousClock.now))

    /// Of this machine, lately.
    package static var isFelt: Bool {
        machine.withLock { machine in
            if ContinuousClock.now >= machine.nextLook {
                machine.nextLook = .now + .seconds(interval)
                machine.crowding.look(procText("/proc/uptime"))
            }
            return machine.crowding.isCrowded
        }
    }
}
