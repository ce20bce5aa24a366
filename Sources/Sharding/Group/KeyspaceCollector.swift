internal import FlotillaDataModel
package import Keyspace
package import RaftLog

/// Receives a replica's keyspace events on its writer thread. It must not block.
package protocol KeyspaceEventSink: AnyObject, Sendable {
    var flags: NotificationFlags { get }

    func append(_ items: [KeyspaceCollector.Item])
}

/// The keyspace events of one write batch. They are not replicated state.
package struct KeyspaceCollector: Sendable {
    package struct Item: Sendable {
        package let index: LogIndex
        package let term: Term
        package let event: KeyspaceEvent
    }

    /// Further events are dropped.
    package static let bytesMax: Int = 16 << 20

    package let feed: (any KeyspaceEventSink)?
    /// For the current entry.
    private(set) var flags: NotificationFlags = []
    private var entry: (index: LogIndex, term: Term) = (0, 0)
    private var items: [Item] = []
    private var bytes: Int = 0

    package init(_ feed: (any KeyspaceEventSink)?) { self.feed = feed }

    mutating func begin(index: LogIndex, term: Term) {
        flags = feed?.flags ?? NotificationFlags(rawValue: 0)
        entry = (index, term)
    }

    @inline(__always)
    mutating func add(_ name: String, _ eventClass: NotificationFlags, _ key: some Sequence<UInt8>) {
        guard flags.contains(eventClass), bytes < Self.bytesMax else { return }
        let event = KeyspaceEvent(name, flags.intersection(.channels).union(eventClass), key: Array(key))
        items.append(Item(index: entry.index, term: entry.term, event: event))
        bytes += event.bytes
    }

    mutating func add(_ execution: Execution) {
        guard let events = execution.events else { return }
        // An expired key that was only read keeps its row until the sweep, which reports it.
        for key in execution.keys where key.wasExpired && (key.isChanged || key.isPurged) {
            add("expired", .expired, key.key)
        }
        for event in events { add(event.name, event.flags, event.key) }
    }

    mutating func flush() {
        if exchange(&bytes, with: 0) > 0 { feed?.append(exchange(&items, with: [])) }
    }
}
