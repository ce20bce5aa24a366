internal import FlotillaSystem
import Glibc

/// Passes each signal of `flotilla lock` to its command once.
///
/// `flotilla lock`, its guard and the command share a process group. If the guard has received a signal too, it was sent
/// to the group, as Ctrl-C is, and the command already has it. Both processes write their signals to one pipe, which the
/// guard reads.
struct SignalRelay {
    /// Call `poll` this often.
    static let interval: Duration = .milliseconds(50)

    private static let numbers: [Int32] = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGWINCH]
    /// Marks the guard's own signals in the pipe.
    private static let guardFlag: UInt8 = 0x80
    /// The guard's signal waits for that of `flotilla lock` for this many polls.
    private static let pairingPolls: Int = 20
    /// Set before the handlers are installed.
    private nonisolated(unsafe) static var sink: (file: Int32, flag: UInt8) = (-1, 0)

    private let input: Int32
    /// The signals of `flotilla lock` in the last poll. They wait one interval for the guard's.
    private var pending: [Int32] = []
    /// The guard's signals, with their remaining polls.
    private var unpaired: [Int32: Int] = [:]

    /// Create it right after the command has started. Earlier signals to the group have missed the command.
    init(reading input: Int32) {
        self.input = input
        pending = readPipe().filter { $0 & Self.guardFlag == 0 }.map(Int32.init)
    }

    /// Returns a pipe that never blocks, and that children can inherit.
    static func openPipe() throws(ChildFailure) -> (reading: Int32, writing: Int32) {
        let ends = try makePipe()
        for end in [ends.reading, ends.writing] {
            _ = fcntl(end, F_SETFD, 0)
            _ = fcntl(end, F_SETFL, O_NONBLOCK)
        }
        return ends
    }

    /// Writes this process's signals to the pipe, and returns their numbers.
    ///
    /// A signal that is ignored, as under `nohup`, stays ignored for the command too. A handler is not inherited.
    @discardableResult
    static func catchSignals(into file: Int32, isGuard: Bool) -> [Int32] {
        sink = (file, isGuard ? guardFlag : 0)
        let caught = numbers.filter { !SignalWatch.isIgnored($0) }
        for number in caught {
            signal(number) { received in
                let saved = errno
                var byte = UInt8(truncatingIfNeeded: received) | SignalRelay.sink.flag
                _ = write(SignalRelay.sink.file, &byte, 1)
                errno = saved
            }
        }
        return caught
    }

    /// Returns the signals of `flotilla lock`, and whether the whole group got each.
    mutating func poll() -> [(number: Int32, reachedGroup: Bool)] {
        var arrived: [Int32] = []
        unpaired = unpaired.compactMapValues { $0 > 1 ? $0 - 1 : nil }
        for byte in readPipe() {
            let number = Int32(byte & ~Self.guardFlag)
            if byte & Self.guardFlag == 0 { arrived.append(number) } else { unpaired[number] = Self.pairingPolls }
        }
        // `timeout` signals its child and then the group, so one signal of the guard covers all that came with it.
        let shared = Set(pending.filter { unpaired[$0] != nil })
        for number in shared { unpaired[number] = nil }
        let own = exchange(&pending, with: arrived.filter { !shared.contains($0) }).filter { !shared.contains($0) }
        return own.map { ($0, false) } + shared.map { ($0, true) }
    }

    private func readPipe() -> ArraySlice<UInt8> {
        var bytes = [UInt8](repeating: 0, count: 4_096)
        let count = read(input, &bytes, bytes.count)
        return bytes[..<max(0, count)]
    }
}
