internal import Bytes
internal import Engines
internal import Keyspace
internal import RaftLog

/// A group's most recent deletions, so that `KeyGuard.absentSince` notices a key that was set and deleted again.
///
/// It is a ring of state rows, written once per batch. In doubt it reports a write.
struct DeletionHistory: Sendable {
    private struct Deletion: Sendable {
        var keyHash: UInt64
        /// No later entry wrote the key.
        var index: LogIndex
    }

    private struct Page: Sendable {
        var number: UInt64 = 0
        /// The highest index in all pages that were overwritten before this one was started.
        var forgotten: LogIndex = 0
        var deletions: [Deletion] = []
    }

    private static let prefix: [UInt8] = Array("removed/".utf8)
    private static let pageSize: Int = 32
    /// Keeps 16,384 deletions besides the open page.
    private static let pageCount: Int = 513

    /// Oldest first.
    private var pages: [Page] = []
    private var firstDirtyPage: UInt64?

    init() {}

    mutating func record(_ key: some Collection<UInt8>, writtenBy index: LogIndex) {
        append(Deletion(keyHash: Self.hash(key), index: index))
    }

    /// The shard's earlier deletions are unknown to this group.
    mutating func recordArrival(of shard: ShardID, at index: LogIndex) {
        append(Deletion(keyHash: UInt64(shard.rawValue), index: index))
    }

    /// Whether one of the keys may have been written after `index` and then deleted.
    func mayContain(_ keys: [(key: [UInt8], after: LogIndex)], of shard: ShardID) -> Bool {
        guard let oldest = keys.map(\.after).min(), let newest = pages.last else { return false }
        if newest.forgotten > oldest { return true }
        var watched: [UInt64: LogIndex] = Dictionary(keys.map { (Self.hash($0.key), $0.after) }, uniquingKeysWith: min)
        watched[UInt64(shard.rawValue)] = oldest
        return pages.contains { page in
            page.deletions.contains { $0.index > oldest && $0.index > watched[$0.keyHash] ?? .max }
        }
    }

    private mutating func append(_ deletion: Deletion) {
        if pages.isEmpty { pages.append(Page()) }
        if let last = pages.last, last.deletions.count >= Self.pageSize {
            let dropped: [Deletion] = pages.count >= Self.pageCount ? pages.removeFirst().deletions : []
            pages.append(Page(number: last.number + 1, forgotten: dropped.reduce(last.forgotten) { max($0, $1.index) }))
        }
        pages[pages.count - 1].deletions.append(deletion)
        firstDirtyPage = firstDirtyPage ?? pages[pages.count - 1].number
    }

    /// 64-bit FNV-1a.
    private static func hash(_ key: some Collection<UInt8>) -> UInt64 {
        key.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
    }

    // MARK: - Storage

    init(in context: ApplyContext) throws(EngineError) {
        for row in try context.stateRows(prefix: Self.prefix) {
            var reader: ByteReader = ByteReader(row.value, place: "deletion history")
            do throws(CodingError) {
                var page: Page = Page(number: try reader.varint(), forgotten: try reader.varint())
                while reader.remaining > 0 {
                    page.deletions.append(Deletion(keyHash: try reader.fixed64(), index: try reader.varint()))
                }
                pages.append(page)
            } catch { throw .corruption(place: error.place) }
        }
        pages.sort { $0.number < $1.number }
    }

    mutating func flush(in context: inout ApplyContext) {
        guard let first = firstDirtyPage.take() else { return }
        for page in pages.reversed() {
            guard page.number >= first else { break }
            let row: [UInt8] = ByteWriter.bytes { writer in
                writer.varint(page.number)
                writer.varint(page.forgotten)
                for deletion in page.deletions {
                    writer.fixed64(deletion.keyHash)
                    writer.varint(deletion.index)
                }
            }
            context.setStateRow(Self.prefix + bigEndianBytes(page.number % UInt64(Self.pageCount)), row)
        }
    }
}
