package import Engines
package import RaftLog

extension GroupReader {
    /// Entries that write no key are small.
    private static let quietBytesMax: Int = 1 << 20

    /// Whether the applied entries after `index` have left all keys and shards as they were. Returns false in doubt.
    ///
    /// Expiry does not count, because a key that is restored after its expiry time is absent too.
    package func isUnchanged(since index: LogIndex) throws(EngineError) -> Bool {
        let last = try applied().position.index
        guard last > index else { return last == index }
        let entries = try layout.readEntries(from: index + 1, through: last, bytesMax: Self.quietBytesMax, in: view)
        return entries.last?.index == last
            && entries.allSatisfy { entry in
                guard entry.kind == .command else { return true }
                switch try? GroupCommand(encoded: entry.payload) {
                case .passTime, .checkpoint: return true
                default: return false
                }
            }
    }
}
