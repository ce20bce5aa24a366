#if LMDB || SQLite
    /// The overlay's side of a cursor that merges it with the order of the file; at equal keys the overlay is newer.
    package struct OverlayWalk {
        /// Who has the next row.
        enum Turn {
            case file
            /// `hidesFile`: the file has an older row of the same key, which must be passed.
            case overlay(hidesFile: Bool)
            case end
        }

        /// One layer of the overlay, and where the walk stands in it.
        private struct Layer {
            let rows: RowOverlay
            /// `nil`: at its end.
            private(set) var position: RowOverlay.Position?

            init(_ rows: RowOverlay, lower: [UInt8], upper: [UInt8]?, reverse: Bool) {
                self.rows = rows
                guard !rows.isEmpty else { return }
                go(
                    to: reverse
                        ? rows.position(before: upper.map { rows.lowerBound($0) } ?? rows.end) : rows.lowerBound(lower))
            }

            mutating func advance(reverse: Bool) {
                guard let position else { return }
                go(to: reverse ? rows.position(before: position) : rows.position(after: position))
            }

            private mutating func go(to next: RowOverlay.Position?) {
                position = next.flatMap { rows.holds($0) ? $0 : nil }
            }

            /// `nil`: at its end.
            func show<Result>(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer?) -> Result?) -> Result? {
                position.flatMap { rows.show($0, body) }
            }
        }

        /// No row can come from here: the cursor may forget about it.
        let isEmpty: Bool
        private var newer: Layer
        private var older: Layer
        /// Which of them has the next row.
        private var isAtNewer = true
        private let compactor: OverlayCompactor?
        private var skipped: Int = 0
        private let lower: [UInt8]
        private let upper: [UInt8]?
        private let reverse: Bool
        private let contents: CursorContents

        package init(
            _ overlay: Overlay, _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool,
            _ contents: CursorContents
        ) {
            let layers = overlay.layers(of: family)
            newer = Layer(layers.newer, lower: lower, upper: upper, reverse: reverse)
            older = Layer(layers.older, lower: lower, upper: upper, reverse: reverse)
            isEmpty = newer.position == nil && older.position == nil
            self.contents = contents
            compactor = overlay.compactor
            self.lower = lower
            self.upper = upper
            self.reverse = reverse
            choose()
        }

        private mutating func choose() {
            guard let order = newer.show({ key, _ in older.show { other, _ in compareKeys(key, other) } }) else {
                return isAtNewer = newer.position != nil
            }
            if order == 0 { older.advance(reverse: reverse) }
            isAtNewer = order == 0 || (order > 0) == reverse
        }

        private func show<Result>(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer?) -> Result?) -> Result? {
            isAtNewer ? newer.show(body) : older.show(body)
        }

        /// Is a key behind the bounds, in the direction of the cursor?
        func isOver(_ key: UnsafeRawBufferPointer) -> Bool {
            if reverse { return compareKeys(lower, key) > 0 }
            guard let upper else { return false }
            return compareKeys(upper, key) <= 0
        }

        /// - Parameter fileKey: where the file's cursor stands; `nil` at its end.
        func turn(_ fileKey: UnsafeRawBufferPointer?) -> Turn {
            show { key, _ in
                let order = fileKey.map { compareKeys(key, $0) } ?? (reverse ? 1 : -1)
                if order != 0, (order > 0) != reverse { return .file }
                return isOver(key) ? .end : .overlay(hidesFile: order == 0)
            } ?? .file
        }

        /// Shows the overlay's row, after it was its turn, and goes on behind it; `nil` for a deleted one.
        package mutating func take<Result>(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Result)
            -> Result?
        {
            let shown: Result? = show { key, value in value.map { body(key, contents == .pairs ? $0 : .noValue) } }
            if isAtNewer { newer.advance(reverse: reverse) } else { older.advance(reverse: reverse) }
            choose()
            if shown == nil {
                skipped += 1
                if skipped.isMultiple(of: ScanDebt.reportMin) { compactor?.noteSkipped(ScanDebt.reportMin) }
            }
            return shown
        }
    }
#endif
