#if LMDB || SQLite
    import EngineConformance
    import FlotillaTestTraits
    import Testing

    import Engines

    /// Rows that wait, against a dictionary.
    @Suite struct RowOverlayTests {
        /// Keys that begin alike, so far that the numbers of their first bytes matter, and then don't any more.
        private func key(_ random: inout SeededRandom, starts: Int) -> [UInt8] {
            func below(_ bound: UInt64) -> UInt64 { random.next() % bound }
            let start = [UInt8](repeating: 0x6b, count: 40 - Int(below(UInt64(starts))) * 6)
            return start + (0..<below(21)).map { _ in [0, 1, 0x6b, 0xff][Int(below(4))] }
        }

        @Test(.optimizedOnly, arguments: 1...5) func rowsAreFoundInOrder(starts: Int) throws {
            var random = SeededRandom(seed: UInt64(starts))
            var overlay = Overlay(JournalShape(pieceBytes: 4_000))
            var model: [[UInt8]: [UInt8]?] = [:]
            let family = FamilyID(2)
            for round in 0..<400 {
                var batch = WriteBatch()
                batch.mayLag = true
                for _ in 0..<5 {
                    // What comes first begins alike; later ones share ever less with it.
                    let key = key(&random, starts: min(starts, 1 + round / 80))
                    if random.next() % 4 == 0 {
                        batch.delete(family, key: key)
                        model[key] = .some(nil)
                    } else {
                        let value = [UInt8](repeating: UInt8(round & 0xff), count: Int(random.next() % 9))
                        batch.put(family, key: key, value: value)
                        model[key] = .some(value)
                    }
                }
                overlay.add(batch, .buffered)
                if round % 10 == 9 {
                    // What is logged is forgotten here.
                    var log = WriteBatch()
                    for key in model.keys.sorted(by: { $0.lexicographicallyPrecedes($1) }).prefix(3) {
                        log.put(family, key: key, value: [1])
                        model[key] = nil
                    }
                    overlay.add(log, .logged)
                }
                let asked = key(&random, starts: 7)
                let expected: RowOverlay.Found =
                    switch model[asked] {
                    case .none: .absent
                    case .some(nil): .deleted
                    case .some(let value?): .value(value)
                    }
                #expect(overlay.view.find(family, asked) == expected)
            }
            var walk = OverlayWalk(overlay.view, family, lower: [], upper: nil, reverse: false, .pairs)
            for (key, value) in model.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
                let row = walk.take().map { [Array($0.key), Array($0.value)] }
                #expect(row == value.map { [key, $0] })
            }
        }

        @Test func viewsKeepTheirRowsWhileCopiesWrite() {
            var (overlay, views) = (Overlay(JournalShape(pieceBytes: 4_000)), [OverlayView]())
            func value(_ number: Int) -> [UInt8] {
                Array(repeating: UInt8(number), count: number % 50 * number % 3_000)
            }
            func put(_ value: [UInt8], in overlay: inout Overlay) {
                var batch = WriteBatch()
                batch.put(FamilyID(2), key: [1], value: value)
                overlay.add(batch, .buffered)
            }
            for number in 0..<250 {
                // A failed transaction discards such a copy.
                var discarded = overlay
                put(value(number), in: &overlay)
                put([255, 255], in: &discarded)
                views.append(overlay.view)
            }
            #expect(views.map { $0.find(FamilyID(2), [1]) } == (0..<250).map { .value(value($0)) })
        }
    }
#endif
