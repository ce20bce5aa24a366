#if LMDB
    extension LMDBEngine: InspectableEngine {
        private static let pageHeaderBytes: Int = 16
        /// A node's header and its pointer in the page.
        private static let nodeBytes: Int = 10

        public func files() throws(EngineError) -> EngineFiles {
            guard let snapshot = try snapshot() as? LMDBSnapshot else { throw .closed }
            defer { snapshot.close() }
            return EngineFiles(diskBytes: directoryBytes(path), pages: try snapshot.pages())
        }

        public func compactedSize(of family: FamilyID, in files: EngineFiles) throws(EngineError) -> CompactedSize {
            guard let pages = files.pages else { throw .closed }
            return CompactedSize(familyBytes: Double(pages.pageBytes)) { key, value in
                if key > LMDBLongKeys.nativeBytesMax { return Double(LMDBLongKeys.storedBytes(key: key, value: value)) }
                let (header, stored) = (Self.pageHeaderBytes, value + RecordCheck.bytes)
                let node = Self.nodeBytes + key + stored
                if node <= (pages.pageBytes - header) / 2 { return pages.share(ofCell: node, headerBytes: header) }
                // A larger value takes whole overflow pages.
                let overflow = (header + stored + pages.pageBytes - 1) / pages.pageBytes * pages.pageBytes
                return Double(Self.nodeBytes + key + 8 + overflow)
            }
        }
    }
#endif
