#if LMDB
    internal import Glibc

    /// Replaces the kernel's read-ahead where it helps: for large values, and for scans of consecutive pages.
    struct LMDBPrefetch {
        /// The kernel may ignore the rest of a longer request.
        private static let chunkBytes: UInt = 128 << 10
        private static let valueBytesMin: Int = 32 << 10
        private static let pageBytes: UInt = UInt(getpagesize())

        private var chunk: UInt = 0
        private var bytesInChunk: Int = 0
        private var requested: Range<UInt> = 0..<0

        @inline(__always)
        static func willRead(_ value: UnsafeRawBufferPointer) {
            if value.count >= valueBytesMin {
                request(from: UInt(bitPattern: value.baseAddress), bytes: UInt(value.count))
            }
        }

        /// Reads ahead once a scan has used a quarter of a chunk without leaving it.
        @inline(__always)
        mutating func willScan(_ value: UnsafeRawBufferPointer, keyBytes: Int) {
            Self.willRead(value)
            let address: UInt = UInt(bitPattern: value.baseAddress)
            if address / Self.chunkBytes != chunk { (chunk, bytesInChunk) = (address / Self.chunkBytes, 0) }
            bytesInChunk += keyBytes + value.count
            guard bytesInChunk >= Self.chunkBytes / 4 else { return }
            bytesInChunk = .min
            let start = requested.contains(address) ? requested.upperBound : chunk * Self.chunkBytes
            requested = chunk * Self.chunkBytes..<(chunk + 2) * Self.chunkBytes
            if start < requested.upperBound { Self.request(from: start, bytes: requested.upperBound - start) }
        }

        private static func request(from address: UInt, bytes: UInt) {
            for start in stride(from: address / pageBytes * pageBytes, to: address + bytes, by: Int(chunkBytes)) {
                madvise(
                    UnsafeMutableRawPointer(bitPattern: start), Int(min(chunkBytes, address + bytes - start)),
                    MADV_WILLNEED)
            }
        }
    }
#endif
