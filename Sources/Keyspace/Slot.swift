/// Hash slots and shards.
///
/// A key's slot is CRC16/XMODEM(key or its {hash tag}) mod 16384, as in the Redis Cluster
/// specification; a shard is a contiguous run of slots.
public enum Slot {
    /// The slot of a key, 0..<16384.
    public static func of(_ key: UnsafeRawBufferPointer) -> Int { Int(crc16(hashedPart(key))) % Limits.slotCount }
    public static func of(_ key: [UInt8]) -> Int { key.withUnsafeBytes { of($0) } }

    /// The shard of a key, 0..<shardCount.
    public static func shard(of key: UnsafeRawBufferPointer, shardCount: Int) -> ShardID {
        shard(ofSlot: of(key), shardCount: shardCount)
    }

    package static func shard(ofSlot slot: Int, shardCount: Int) -> ShardID {
        ShardID(clamping: slot * shardCount / Limits.slotCount)
    }

    public static func shard(of key: [UInt8], shardCount: Int) -> ShardID {
        key.withUnsafeBytes { shard(of: $0, shardCount: shardCount) }
    }

    /// All keys that begin so are of one slot, since the `{tag}` that makes it is whole.
    public static func isFixed(byPrefix prefix: [UInt8]) -> Bool {
        prefix.withUnsafeBytes { hashedPart($0).count < $0.count }
    }

    /// The part between the first `{` and the next `}` if that is not empty, else the whole key.
    package static func hashedPart(_ key: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        guard let open = key.firstIndex(of: UInt8(ascii: "{")) else { return key }
        let rest = key[(open + 1)...]
        guard let close = rest.firstIndex(of: UInt8(ascii: "}")), close > rest.startIndex else { return key }
        return UnsafeRawBufferPointer(rebasing: rest[..<close])
    }

    /// CRC16/XMODEM: polynomial 0x1021, initial value 0, not reflected.
    package static func crc16(_ bytes: UnsafeRawBufferPointer) -> UInt16 {
        table.withUnsafeBufferPointer { table in
            var crc: UInt16 = 0
            for byte in bytes { crc = (crc << 8) ^ table[Int(UInt8(crc >> 8) ^ byte)] }
            return crc
        }
    }

    private static let table: [UInt16] = (0..<256).map { index in
        var crc = UInt16(index) << 8
        for _ in 0..<8 {
            crc = crc & 0x8000 != 0 ? (crc << 1) ^ 0x1021 : crc << 1
        }
        return crc
    }
}
