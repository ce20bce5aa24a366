package import Keyspace
package import Logging
internal import Synchronization

/// A node's active alarms. Each change is logged once.
package final class NodeAlarms: Sendable {
    private let messages: Mutex<[NodeStatus.Alarm.Kind: String]> = Mutex([:])
    private let log: Logger

    package init(log: Logger) { self.log = log }

    package var all: [NodeStatus.Alarm] {
        NodeStatus.Alarm.Kind.known.compactMap { kind in self[kind].map { NodeStatus.Alarm(kind, $0) } }
    }

    /// The alarm's message; `nil` clears it.
    package subscript(kind: NodeStatus.Alarm.Kind) -> String? {
        get { messages.withLock { $0[kind] } }
        set {
            guard messages.withLock({ exchange(&$0[kind], with: newValue) }) != newValue else { return }
            guard let newValue else { return log.notice("alarm \(kind.rawValue) is cleared") }
            log.error("alarm \(kind.rawValue): \(newValue)")
        }
    }
}
