internal import FlotillaSharding
internal import Keyspace

/// The responses of leaders, by watcher ID, until each watcher's client can take an update.
///
/// Dropping one is safe: a watcher advances only when it takes its pages, and otherwise reads them again.
struct UnreadPages {
    typealias Response = (query: HistoryQuery.Kind, pages: [HistoryPage], bytes: Int)

    private var responses: [UInt64: Response] = [:]
    private var bytes: Int = 0

    mutating func store(_ pages: [HistoryPage], of query: HistoryQuery.Kind, for id: UInt64, bytesMax: Int) {
        let size = pages.reduce(0) { $1.events.reduce($0 + MemoryLayout<HistoryPage>.stride) { $0 + $1.bytes } }
        if bytes + size > bytesMax { self = UnreadPages() }
        responses[id] = (query, pages, size)
        bytes += size
    }

    mutating func take(for id: UInt64) -> Response? {
        let response = responses.removeValue(forKey: id)
        bytes -= response?.bytes ?? 0
        return response
    }
}
