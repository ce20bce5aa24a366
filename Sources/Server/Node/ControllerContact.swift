internal import Engines
internal import Keyspace
internal import Logging
internal import RaftHost
internal import Synchronization

/// A group node's record of the controller: whether it responds, and the addresses of its members.
///
/// The addresses are stored once they differ from `--controllers`, so that a restart finds a controller whose members
/// have all been replaced.
final class ControllerContact: Sendable {
    /// Longer than an election.
    private static let outageMilliseconds: UInt64 = 3_000
    private static let file: String = "CONTROLLERS"

    private struct State {
        var failingSince: UInt64?
        var isLost: Bool = false
        var members: Set<String>
    }

    private let state: Mutex<State>
    private let directory: String
    private let log: Logger

    init(_ options: ServeOptions, log: Logger) {
        let stored: [String] = Self.storedMembers(in: options.directory)
        state = Mutex(State(members: Set(stored.isEmpty ? options.controllers : stored)))
        directory = options.directory
        self.log = log
    }

    /// A missing or damaged file leaves the node with its flags.
    static func storedMembers(in directory: String) -> [String] {
        let bytes: [UInt8] = (try? readFile("\(directory)/\(file)", limit: 1 << 16)) ?? []
        return bytes.split(separator: 10).map { String(decoding: $0, as: UTF8.self) }.filter {
            Address(toCall: $0) != nil
        }
    }

    var isLost: Bool { state.withLock { $0.isLost } }

    func failed(_ reason: String) {
        let now: UInt64 = HostClock.monotonic()
        let isNew: Bool = state.withLock { state in
            let since: UInt64 = state.failingSince ?? now
            state.failingSince = since
            return now >= since + Self.outageMilliseconds && !exchange(&state.isLost, with: true)
        }
        if isNew { log.warning("the controller is unreachable, so migrations wait: \(reason)") }
    }

    /// Call it only for a response from this node's own cluster.
    func responded(members: [String]) async {
        let (wasLost, known): (Bool, Set<String>) = state.withLock { state in
            state.failingSince = nil
            return (exchange(&state.isLost, with: false), state.members)
        }
        if wasLost { log.notice("the controller is reachable again") }
        guard !members.isEmpty, Set(members) != known else { return }
        do {
            try await replaceFile(Self.file, in: directory, with: Array((members.joined(separator: "\n") + "\n").utf8))
            state.withLock { $0.members = Set(members) }
        } catch {
            log.warning("cannot store the controller's addresses: \(error)")
        }
    }
}
