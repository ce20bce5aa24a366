#if RocksDB
    internal import FlotillaCRocksDBExtensions

    /// Acts on the corruption that RocksDB's compactions have found.
    struct RocksDBCompactionDamage {
        /// See `DamageTrackingEngine.tolerateDamage`. `nil` stands for all families.
        var essential: Set<FamilyID>?
        private var recordsSeen: Int = 0
        private var errors: [FamilyID: EngineError] = [:]

        /// The error with which writes must fail.
        var failure: EngineError? {
            errors.isEmpty ? nil : errors.first { essential?.contains($0.key) ?? true }?.value
        }

        /// Marks newly damaged families, and stops their compactions. RocksDB would retry them every second, and stall
        /// all writes once level 0 is full.
        mutating func update(_ database: RocksDatabase, _ families: FamilyMap<RocksFamily>) {
            while let (number, error) = database.compactionDamage(at: recordsSeen) {
                recordsSeen += 1
                for family in families.families {
                    guard let handle = families[family], handle.number == number else { continue }
                    errors[family] = handle.noting(error)
                    RocksDBLevels(database: database, family: handle).setBackgroundCompactions(enabled: false)
                }
            }
        }
    }

    extension RocksDatabase {
        func compactionDamage(at index: Int) -> (family: UInt32, error: EngineError)? {
            var family: UInt32 = 0
            guard let text = flotilla_compaction_damage(options, index, &family) else { return nil }
            return (family, rocksError(String(cString: text), "compaction"))
        }

        func compactionDamage(of family: RocksFamily) -> EngineError? {
            var index = 0
            while let record = compactionDamage(at: index) {
                if record.family == family.number { return record.error }
                index += 1
            }
            return nil
        }
    }
#endif
