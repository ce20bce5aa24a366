internal import Bytes
internal import Engines
internal import FlotillaDataModel
internal import Keyspace

/// The bytes of each collection's element rows in one shard.
///
/// Element rows are ordered by collection ID and precede the records, so one sequential read sizes every key. Delta
/// encoding takes about 4 bytes per collection.
package struct ElementSizes {
    private static let blockEntries: Int = 64

    /// Pairs of varints: the difference to the previous ID, and the size.
    private var blocks: [(firstID: UInt64, encoded: [UInt8])] = []
    private var tail: [(id: UInt64, bytes: Int)] = []

    package init() {}

    /// Rows must come in key order.
    package mutating func add(row key: UnsafeRawBufferPointer, valueBytes: Int) {
        guard let id = bigEndianNumber(UnsafeRawBufferPointer(rebasing: key.dropFirst())) else { return }
        if tail.last?.id != id {
            if tail.count == Self.blockEntries { encodeTail() }
            tail.append((id, 0))
        }
        tail[tail.count - 1].bytes += key.count + valueBytes
    }

    /// The length of a string, or the metadata and element rows of a collection.
    func valueBytes(of record: UserRecord) -> Int {
        let value = record.value
        return value.count + (record.type == .string ? 0 : bigEndianNumber(value).map { self[$0] } ?? 0)
    }

    package subscript(id: UInt64) -> Int {
        if let first = tail.first, id >= first.id { return tail.first { $0.id == id }?.bytes ?? 0 }
        var (low, high) = (0, blocks.count)
        while low < high {
            let middle = (low + high) / 2
            if blocks[middle].firstID <= id { low = middle + 1 } else { high = middle }
        }
        guard low > 0 else { return 0 }
        var (current, reader) = (blocks[low - 1].firstID, ByteReader(blocks[low - 1].encoded, place: "sizes"))
        while let delta = try? reader.varint(), let bytes = try? reader.varint() {
            current += delta
            if current == id { return Int(bytes) }
        }
        return 0
    }

    private mutating func encodeTail() {
        var previous = tail[0].id
        let encoded = ByteWriter.bytes { writer in
            for (id, bytes) in tail {
                writer.varint(id - exchange(&previous, with: id))
                writer.varint(bytes)
            }
        }
        blocks.append((tail[0].id, encoded))
        tail.removeAll(keepingCapacity: true)
    }
}

extension UserShard {
    func elementSizes(_ progress: ReadProgress) throws(EngineError) -> ElementSizes {
        var sizes = ElementSizes()
        try group.scan(family.family, family.name, lower: [KeyRows.element], upper: [KeyRows.element + 1], progress) {
            sizes.add(row: $0, valueBytes: $1.count)
            return true
        }
        return sizes
    }
}
