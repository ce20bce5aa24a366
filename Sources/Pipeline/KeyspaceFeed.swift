package import FlotillaSharding
package import Keyspace
package import RaftLog
internal import Synchronization

/// Carries keyspace events from a replica's writer thread to its publisher. It drops events when it is full.
///
/// Only the process that led an entry's term publishes that entry. A term has one leader, and a restarted process
/// leads only later terms, so neither a failover nor a replay of the log repeats an event.
package final class KeyspaceFeed: KeyspaceEventSink {
    package typealias Item = KeyspaceCollector.Item

    private struct State {
        var items: [Item] = []
        var bytes: Int = 0
        var lastIndex: LogIndex = 0
        var ledTerm: Term?
    }

    private let bits: Atomic<UInt32> = Atomic(0)
    private let state: Mutex<State> = Mutex(State())
    private let wake: @Sendable () -> Void

    /// - Parameter wake: schedules a call of `take`. It runs on the writer thread, and must not block.
    package init(wake: @escaping @Sendable () -> Void = {}) { self.wake = wake }

    package var flags: NotificationFlags {
        get { NotificationFlags(rawValue: bits.load(ordering: .relaxed)) }
        set { bits.store(newValue.effective.rawValue, ordering: .relaxed) }
    }

    /// Empties the queue, and returns the events that this process publishes.
    ///
    /// - Parameter term: the current term, if the replica leads it.
    package func take(leading term: Term?) -> [Item] {
        let (items, ledTerm) = state.withLock { state in
            (state.bytes, state.ledTerm) = (0, term ?? state.ledTerm)
            return (exchange(&state.items, with: []), state.ledTerm)
        }
        return items.filter { $0.term == ledTerm }
    }

    package func append(_ items: [Item]) {
        state.withLock { state in
            // A replica that reloads its state may apply entries again.
            for item in items where item.index > state.lastIndex && state.bytes < KeyspaceCollector.bytesMax {
                state.items.append(item)
                state.bytes += item.event.bytes
            }
            state.lastIndex = max(state.lastIndex, items.last?.index ?? 0)
        }
        wake()
    }
}
