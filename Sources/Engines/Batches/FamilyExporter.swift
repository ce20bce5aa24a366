/// Reads a family batch by batch, and computes its manifest. One thread uses it at a time.
package final class FamilyExporter {
    private let family: FamilyID
    private let cursor: any Cursor
    private let encoder: any BatchEncoder
    @exclusivity(unchecked) private var tally: FamilyTally = FamilyTally()
    private var files: [FamilyManifest.File] = []

    /// - Parameter start: an earlier `nextKey`, to produce the same portable chunks again.
    package init(_ family: FamilyID, in view: any ReadView, from start: [UInt8] = [], _ encoder: any BatchEncoder)
        throws(EngineError)
    {
        (self.family, self.encoder) = (family, encoder)
        cursor = try view.cursor(family, lower: start, upper: nil, reverse: false)
    }

    /// The lower bound of the unread rows.
    package var nextKey: [UInt8] { tally.firstKey == nil ? [] : tally.lastKey + [0] }

    /// Returns `nil` after the last batch.
    package func next() throws(EngineError) -> [UInt8]? {
        let (cursor, encoder) = (cursor, encoder)
        var (isAtEnd, failure) = (false, EngineError?.none)
        while !isAtEnd, !encoder.hasFullBatch {
            let isInOrder = try cursor.next { key, value in
                guard tally.add(key: key, value: value) else { return false }
                do throws(EngineError) { try encoder.add(key: key, value: value) } catch { failure = error }
                return failure == nil
            }
            if isInOrder == false { throw failure ?? .corruption(place: "\(family): keys out of order") }
            isAtEnd = isInOrder == nil
        }
        guard let batch = try encoder.takeBatch(isAtEnd: isAtEnd) else { return nil }
        if encoder is ChunkEncoder {
            files.append(.init(name: Self.fileName(files.count), bytes: UInt64(batch.count), crc32c: crc32c(batch)))
        } else {
            files = [.init(name: "batches", bytes: (files.first?.bytes ?? 0) + UInt64(batch.count), crc32c: 0)]
        }
        return batch
    }

    /// It lists each portable chunk as a file. Native batches are never stored under a manifest, and share one entry.
    package func manifest(format: String) -> FamilyManifest { tally.manifest(format, files) }

    package static func fileName(_ chunk: Int) -> String { "\(chunk).chunk" }
}
