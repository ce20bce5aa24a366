#if RocksDB
    internal import FlotillaCRocksDB

    extension RocksDBEngine: InspectableEngine {
        /// The sequence number and type that RocksDB adds to a key.
        private static let keySuffixBytes: Int = 8

        public func files() throws(EngineError) -> EngineFiles {
            let (database, families) = try opened()
            var memtable = EngineFiles.Level(name: "memtable")
            var levels: [Int32: EngineFiles.Level] = [:]
            for family in families.families.compactMap({ families[$0] }) {
                memtable.bytes += database.property("cur-size-all-mem-tables", of: family)
                for kind in ["active-mem-table", "imm-mem-tables"] {
                    memtable.entries += database.property("num-entries-\(kind)", of: family)
                    memtable.tombstones += database.property("num-deletes-\(kind)", of: family)
                }
                let tables = RocksDBLevels(database: database, family: family).tables
                for (number, tables) in Dictionary(grouping: tables, by: \.level) {
                    let sums = database.tableProperties(of: family, level: number)
                    var level = levels[number] ?? EngineFiles.Level(name: "L\(number)")
                    level.tables += tables.count
                    level.bytes += tables.bytes
                    level.entries += sums["# entries"] ?? 0
                    level.tombstones += sums["# deletions"] ?? 0
                    levels[number] = level
                }
            }
            return EngineFiles(
                diskBytes: directoryBytes(path), walBytes: directoryBytes(path, suffix: ".log"),
                levels: [memtable] + levels.sorted { $0.key < $1.key }.map(\.value))
        }

        /// Assumes the compression ratio of the family's tables, and no compression if it has none.
        public func compactedSize(of family: FamilyID, in files: EngineFiles) throws(EngineError) -> CompactedSize {
            let (database, families) = try opened()
            guard let handle = families[family] else { throw .familyMissing(family) }
            let sums = database.tableProperties(of: handle, level: nil)
            let raw = (sums["raw key size"] ?? 0) + (sums["raw value size"] ?? 0)
            let stored = database.property("live-sst-files-size", of: handle)
            let ratio = raw > stored ? Double(stored) / Double(raw) : 1
            // Its table's last block, and its part of the OPTIONS files.
            return CompactedSize(familyBytes: 12 * 1_024) { Double($0 + $1 + Self.keySuffixBytes) * ratio }
        }
    }

    extension RocksDatabase {
        /// Sums over the tables of one level, or of all. RocksDB prints them as "name=value; name=value".
        fileprivate func tableProperties(of family: RocksFamily, level: Int32?) -> [Substring: UInt64] {
            let name = "rocksdb.aggregated-table-properties" + (level.map { "-at-level\($0)" } ?? "")
            guard let text = rocksdb_property_value_cf(raw, family.raw, name) else { return [:] }
            defer { rocksdb_free(text) }
            var sums: [Substring: UInt64] = [:]
            for pair in String(cString: text).split(separator: ";") {
                let parts = pair.drop { $0 == " " }.split(separator: "=")
                if parts.count == 2 { sums[parts[0]] = UInt64(parts[1]) }
            }
            return sums
        }
    }
#endif
