internal import Bytes
internal import FlotillaDataModel
internal import FlotillaHashing
internal import Synchronization

/// A node's scripts by SHA-1. They are not stored on disk.
package final class ScriptCache: ScriptStore {
    private static let bytesMax: Int = 32 << 20
    private static let entryOverhead: Int = 2 << 10

    private struct State {
        var entries: [String: (source: [UInt8], usedAt: UInt64)] = [:]
        var bytes: Int = 0
        var clock: UInt64 = 0

        mutating func use(_ name: String) -> [UInt8]? {
            clock += 1
            entries[name]?.usedAt = clock
            return entries[name]?.source
        }

        mutating func remove(_ name: String) {
            if let entry = entries.removeValue(forKey: name) { bytes -= entry.source.count + entryOverhead }
        }
    }

    private let state: Mutex<State> = Mutex(State())

    package init() {}

    package static func name(of source: [UInt8]) -> String { Hashing.sha1(source).hexadecimal }

    package var sourcesByRecentUse: [[UInt8]] {
        state.withLock { $0.entries }.values.sorted { $0.usedAt > $1.usedAt }.map { $0.source }
    }

    package func source(named name: String) -> [UInt8]? { state.withLock { $0.use(name) } }
    package func remove(_ name: String) { state.withLock { $0.remove(name) } }
    package func removeAll() { state.withLock { $0 = State() } }

    /// A full cache evicts its least recently used half.
    package func insert(_ source: [UInt8]) {
        let name: String = Self.name(of: source)
        state.withLock { state in
            guard state.use(name) == nil else { return }
            state.entries[name] = (source, state.clock)
            state.bytes += source.count + Self.entryOverhead
            guard state.bytes > Self.bytesMax else { return }
            for (name, _) in state.entries.sorted(by: { $0.value.usedAt < $1.value.usedAt })
            where state.bytes > Self.bytesMax / 2 {
                state.remove(name)
            }
        }
    }
}
