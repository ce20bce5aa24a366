#if LMDB || SQLite
    /// A cursor's current row. It is valid until the cursor advances.
    package typealias CursorRow = (key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)

    /// The overlay's side of a cursor that merges it with the order of the file; at equal keys the overlay is newer.
    ///
    /// The methods that run for each row are `mutating`. Otherwise each call would copy the walk and retain its arrays.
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
            private var position: RowOverlay.Position?
            /// `nil` at the end.
            private(set) var entry: RowOverlay.Entry?

            init(_ rows: RowOverlay, lower: [UInt8], upper: [UInt8]?, reverse: Bool) {
                self.rows = rows
                guard !rows.isEmpty else { return }
                go(
                    to: reverse
                        ? rows.position(before: upper.map { rows.lowerBound($0) } ?? rows.end) : rows.lowerBound(lower))
            }

            mutating func advance(reverse: Bool) {
                guard let position, entry != nil else { return }
                go(to: reverse ? rows.position(before: position) : rows.position(after: position))
            }

            private mutating func go(to next: RowOverlay.Position?) {
                (position, entry) = (next, next.flatMap { rows.entry(at: $0) })
            }
        }

        /// No row can come from here: the cursor may forget about it.
        let isEmpty: Bool
        private var newer: Layer
        private var older: Layer
        /// Which of them has the next row.
        private var isAtNewer = true
        private var entry: RowOverlay.Entry?
        private let compactor: OverlayCompactor?
        private var skipped: Int = 0
        private let lower: [UInt8]
        private let upper: [UInt8]?
        private let reverse: Bool
        private let contents: CursorContents

        package init(
            _ overlay: OverlayView, _ family: FamilyID, lower: [UInt8], upper: [UInt8]?, reverse: Bool,
            _ contents: CursorContents
        ) {
            let layers = overlay.layers(of: family)
            let newer = Layer(layers.newer, lower: lower, upper: upper, reverse: reverse)
            let older = Layer(layers.older, lower: lower, upper: upper, reverse: reverse)
            isEmpty = newer.entry == nil && older.entry == nil
            (self.newer, self.older, self.contents) = (newer, older, contents)
            compactor = overlay.compactor
            self.lower = lower
            self.upper = upper
            self.reverse = reverse
            choose()
        }

        private mutating func choose() {
            defer { entry = isAtNewer ? newer.entry : older.entry }
            guard let key = newer.entry?.key, let other = older.entry?.key else {
                return isAtNewer = newer.entry != nil
            }
            let order = compareKeys(key, other)
            if order == 0 { older.advance(reverse: reverse) }
            isAtNewer = order == 0 || (order > 0) == reverse
        }

        /// Is a key behind the bounds, in the direction of the cursor?
        @inline(__always)
        mutating func isOver(_ key: UnsafeRawBufferPointer) -> Bool {
            if reverse { return compareKeys(lower, key) > 0 }
            guard let upper else { return false }
            return compareKeys(upper, key) <= 0
        }

        /// - Parameter fileKey: where the file's cursor stands; `nil` at its end.
        @inline(never)
        mutating func turn(_ fileKey: UnsafeRawBufferPointer?) -> Turn {
            guard let key = entry?.key else { return .file }
            let order = fileKey.map { compareKeys(key, $0) } ?? (reverse ? 1 : -1)
            if order != 0, (order > 0) != reverse { return .file }
            return isOver(key) ? .end : .overlay(hidesFile: order == 0)
        }

        /// Returns the overlay's next row and advances. Returns `nil` for a deleted row.
        package mutating func take() -> CursorRow? {
            guard let (key, value) = entry else { return nil }
            let shown: CursorRow? = value.map { [contents] in (key, contents == .pairs ? $0 : .noValue) }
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
