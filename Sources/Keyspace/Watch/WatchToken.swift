internal import Bytes

/// The point at which a watch resumes. It is valid on every node, for the same key or prefix.
///
/// Store its `description`, which needs no quoting in a shell or a URL.
public struct WatchToken: Sendable, Hashable, LosslessStringConvertible {
    /// The progress of an unfinished initial listing, which visits the shards in order.
    package struct Listing: Sendable, Hashable {
        package let shard: ShardID
        /// Empty at the start of the shard.
        package let lastKey: [UInt8]

        package init(shard: ShardID, lastKey: [UInt8] = []) { (self.shard, self.lastKey) = (shard, lastKey) }
    }

    private static let format: UInt8 = 1
    private static let digits: [UInt8] = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)
    private static let digitValues: [UInt32?] = (0...255).map { digits.firstIndex(of: $0).map { UInt32($0) } }
    private static let lengthMax: Int = 48 << 10
    package static let syntaxError: String = "the watch token is incomplete or mistyped; copy it again, or list again"

    /// `ShardMap.mark(ofCluster:)`.
    package let cluster: UInt64
    private let targetHash: UInt32
    /// One for each shard of the target: either one, or all of the cluster.
    package private(set) var positions: [HistoryPosition]
    package private(set) var listing: Listing?
    private let shardCount: Int

    package init(
        cluster: UInt64, shardCount: Int, _ target: WatchTarget, _ positions: [HistoryPosition], _ listing: Listing?
    ) {
        (self.cluster, self.shardCount, targetHash) = (cluster, shardCount, Self.hash(of: target))
        (self.positions, self.listing) = (positions, listing)
    }

    package func belongs(to target: WatchTarget, shardCount: Int) -> Bool {
        let shards = target.shards(of: shardCount)
        return targetHash == Self.hash(of: target) && positions.count == shards.count
            && listing.map { shards.contains($0.shard.index) } != false
    }

    /// Makes it resume after an event, for a consumer that saves its progress within an update.
    ///
    /// Start with the previous update's token, and pass the events in order.
    public mutating func advance(past event: WatchEvent) {
        let shard = Slot.shard(of: event.key, shardCount: shardCount)
        listing = event.isInitial ? Listing(shard: shard, lastKey: event.key) : nil
        if !event.isInitial { positions[positions.count == 1 ? 0 : shard.index] = event.position.successor }
    }

    // MARK: - Text

    public var description: String {
        var writer = ByteWriter(reserving: 32 + 3 * positions.count)
        writer.byte(Self.format)
        writer.fixed64(cluster)
        writer.fixed32(targetHash)
        writer.varint(shardCount)
        writer.optional(listing) {
            $0.varint($1.shard.index)
            $0.blob($1.lastKey)
        }
        // The shards of a group mostly have the same version, so positions are stored as runs.
        var (index, previous) = (0, UInt64(0))
        while index < positions.count {
            let position = positions[index]
            let length = positions[index...].prefix { $0 == position }.count
            writer.varint(length << 1 | (position.sequence == 0 ? 0 : 1))
            writer.varint(position.version ^ previous)
            if position.sequence != 0 { writer.fixed32(position.sequence) }
            (index, previous) = (index + length, position.version)
        }
        writer.fixed32(Self.hash(writer.bytes[...]))
        return Self.base64URL(writer.bytes)
    }

    /// Returns `nil` for a damaged token. It ignores whitespace and a byte order mark around the text.
    public init?(_ description: String) {
        guard description.utf8.count <= Self.lengthMax,
            case let words = description.unicodeScalars.split(whereSeparator: { $0 <= " " || $0 == "\u{feff}" }),
            words.count == 1, let bytes = Self.bytes(base64URL: Substring(words[0])), bytes.first == Self.format
        else { return nil }
        var (reader, checksum) = (
            ByteReader(bytes.dropFirst().dropLast(4), place: "token"), ByteReader(bytes.suffix(4), place: "token")
        )
        guard (try? checksum.fixed32()) == Self.hash(bytes.dropLast(4)) else { return nil }
        try? self.init(from: &reader)
    }

    private init(from reader: inout ByteReader) throws(CodingError) {
        (cluster, targetHash, shardCount) = try (reader.fixed64(), reader.fixed32(), Int(clamping: reader.varint()))
        listing = try reader.optional { (reader) throws(CodingError) in
            try Listing(shard: ShardID(clamping: reader.varint()), lastKey: reader.blob())
        }
        positions = []
        guard (1...Limits.shardCountMax).contains(shardCount), listing?.lastKey.count ?? 0 <= Limits.keyBytesMax else {
            throw CodingError("token")
        }
        while !reader.isAtEnd {
            let (run, version) = try (reader.varint(), reader.varint() ^ (positions.last?.version ?? 0))
            let position = HistoryPosition(version: version, sequence: run & 1 == 0 ? 0 : try reader.fixed32())
            guard run >> 1 <= shardCount - positions.count else { throw CodingError("token") }
            positions += repeatElement(position, count: Int(run >> 1))
        }
        guard positions.count == 1 || positions.count == shardCount else { throw CodingError("token") }
    }

    /// 32-bit FNV-1a.
    private static func hash(_ bytes: ArraySlice<UInt8>) -> UInt32 {
        bytes.reduce(0x811c_9dc5) { ($0 ^ UInt32($1)) &* 0x0100_0193 }
    }

    private static func hash(of target: WatchTarget) -> UInt32 { hash(target.bytes[...]) ^ (target.isPrefix ? 1 : 0) }

    private static func base64URL(_ bytes: [UInt8]) -> String {
        let text = stride(from: 0, to: 8 * bytes.count, by: 6).map { bit in
            let next = bit / 8 + 1 < bytes.count ? Int(bytes[bit / 8 + 1]) : 0
            let pair = Int(bytes[bit / 8]) << 8 | next
            return digits[pair >> (10 - bit % 8) & 63]
        }
        return String(decoding: text, as: UTF8.self)
    }

    private static func bytes(base64URL text: Substring) -> [UInt8]? {
        var (bytes, bits, count) = ([UInt8](), UInt32(0), 0)
        for digit in text.utf8 {
            guard let value = digitValues[Int(digit)] else { return nil }
            (bits, count) = (bits << 6 | value, count + 6)
            guard count >= 8 else { continue }
            count -= 8
            bytes.append(UInt8(truncatingIfNeeded: bits >> count))
        }
        return count < 6 && bits.trailingZeroBitCount >= count ? bytes : nil
    }
}
