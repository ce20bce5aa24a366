import FlotillaCommandSupport
internal import FlotillaSystem

/// Restarts the nodes of `flotilla local` when they exit.
struct LocalSupervisor {
    /// The first delay is long enough to watch a failover. It doubles while a node keeps exiting within a minute.
    private static let delays: ClosedRange<Duration> = .seconds(3) ... .seconds(30)

    private struct Node {
        let name: String
        let launch: () throws -> ChildProcess
        var process: ChildProcess
        var startedAt: ContinuousClock.Instant = .now
        var delay: Duration = .zero
        var restartAt: ContinuousClock.Instant?
    }

    private var nodes: [Node] = []

    var processes: [ChildProcess] { nodes.map { $0.process } }

    mutating func start(_ name: String, launch: @escaping () throws -> ChildProcess) throws {
        nodes.append(Node(name: name, launch: launch, process: try launch()))
    }

    /// Call it periodically.
    mutating func restartExitedNodes(logDirectory: String) {
        for (index, var node) in nodes.enumerated() {
            guard let code = node.process.exitCode else { continue }
            if let time = node.restartAt {
                guard .now >= time else { continue }
                (node.startedAt, node.restartAt) = (.now, nil)
                // `launch` prints its error, and the next call schedules another attempt.
                if let process = try? node.launch() {
                    node.process = process
                    ServerLog.write("restarted \(node.name) as process \(process.id)")
                }
            } else {
                let next: Duration = .now - node.startedAt > .seconds(60) ? .zero : node.delay * 2
                node.delay = min(max(next, Self.delays.lowerBound), Self.delays.upperBound)
                node.restartAt = .now + node.delay
                ServerLog.write(
                    "flotilla: \(node.name) exited with code \(code); restarting it in \(node.delay.components.seconds) s; see \(logDirectory)/\(node.name).log"
                )
            }
            nodes[index] = node
        }
    }
}
