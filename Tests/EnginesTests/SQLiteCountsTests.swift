#if SQLite
    import Testing

    import Engines

    @Suite struct SQLiteCountsTests {
        private let counts = SQLiteCounts()
        private let family = FamilyID(3)

        private func puts(_ count: Int, _ family: FamilyID) -> SQLiteCounts.Changes {
            var changes = SQLiteCounts.Changes()
            for _ in 0..<count { changes.add(family) }
            return changes
        }

        /// Whether it was counted, when a count would answer `keys`.
        private func isCounted(_ keys: UInt64 = 100) throws -> Bool {
            var isCounted = false
            _ = try counts.statistics(of: family) { () throws(EngineError) in
                isCounted = true
                return FamilyStatistics(keys: keys, bytes: keys)
            }
            return isCounted
        }

        @Test func aCountServesUntilATwentiethMayHaveChanged() throws {
            #expect(try isCounted())
            counts.note(puts(5, family))
            counts.note(puts(50, FamilyID(4)))
            #expect(try !isCounted())
            counts.note(puts(1, family))
            #expect(try isCounted())
            #expect(try !isCounted())
        }

        @Test func aRangeDeleteEndsACount() throws {
            #expect(try isCounted())
            var changes = puts(1, FamilyID(4))
            changes.add(family, isRange: true)
            counts.note(changes)
            #expect(try isCounted())
        }

        @Test func whatIsWrittenDuringACountCountsAsWrittenSince() throws {
            _ = try counts.statistics(of: family) { () throws(EngineError) in
                counts.note(puts(6, family))
                return FamilyStatistics(keys: 100, bytes: 100)
            }
            #expect(try isCounted())
        }

        @Test func aFamilyThatIsDroppedDuringItsCountLeavesNothingBehind() throws {
            counts.note(puts(50, family))
            _ = try counts.statistics(of: family) { () throws(EngineError) in
                counts.forget(family)
                return FamilyStatistics(keys: 50, bytes: 50)
            }
            // Somebody still reads in a snapshot of before.
            #expect(try isCounted())
        }

        @Test func anEmptyFamilyIsCountedAfterItsFirstRow() throws {
            #expect(try isCounted(0))
            #expect(try !isCounted(0))
            counts.note(puts(1, family))
            #expect(try isCounted(1))
            counts.forget(family)
            #expect(try isCounted(0))
        }
    }
#endif
