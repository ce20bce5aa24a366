internal import Bytes
internal import Engines

/// Reads the log when a replica starts.
extension GroupStorageRows {
    /// Of further applied entries only the terms are needed. Each is verified when it is read for a follower.
    private static let scannedBytesMax: Int = 2 << 20

    /// The log above the base: positions of what is applied, and the entries that are not. A gap, or an end before what
    /// is applied, is damage.
    func log(
        _ layout: GroupLayout, in view: any ReadView
    ) throws(EngineError) -> (stored: [LogPosition], unapplied: [Entry]) {
        var stored: [LogPosition] = []
        var unapplied: [Entry] = []
        var next: LogIndex { base.index + LogIndex(stored.count + unapplied.count) + 1 }
        var scannedBytes = 0
        var cursor = try view.cursor(layout.log, lower: GroupLayout.logKey(next), upper: nil, reverse: false)
        while let (index, value) = try cursor.next({ (bigEndianNumber($0) ?? 0, Array($1)) }) {
            guard index == next else { throw layout.missingEntry(next) }
            let entry = try layout.decode(index, value)
            guard index <= applied.position.index else {
                unapplied.append(entry)
                continue
            }
            let position = LogPosition(index: index, term: entry.term)
            stored.append(position)
            scannedBytes += value.count
            guard scannedBytes > Self.scannedBytesMax, index < applied.position.index else { continue }
            try layout.appendPositions(
                after: position, through: layout.position(at: applied.position.index, in: view), to: &stored, in: view)
            cursor = try view.cursor(layout.log, lower: GroupLayout.logKey(next), upper: nil, reverse: false)
        }
        guard (base.index..<next).contains(applied.position.index) else {
            throw .corruption(
                place: "group \(layout.gid): applied \(applied.position), but the log is \(base)...\(next - 1)")
        }
        return (stored, unapplied)
    }
}

extension GroupLayout {
    fileprivate func missingEntry(_ index: LogIndex) -> EngineError {
        .corruption(place: "log of group \(gid): entry \(index) is missing")
    }

    fileprivate func position(at index: LogIndex, in view: any ReadView) throws(EngineError) -> LogPosition {
        guard let value = try view.get(log, key: Self.logKey(index)) else { throw missingEntry(index) }
        return LogPosition(index: index, term: try decode(index, value).term)
    }

    /// Terms never decrease, so bisection finds where they change.
    fileprivate func appendPositions(
        after first: LogPosition, through last: LogPosition, to positions: inout [LogPosition], in view: any ReadView
    ) throws(EngineError) {
        guard first.term != last.term, first.index + 1 < last.index else {
            return positions += (first.index + 1...last.index).map { LogPosition(index: $0, term: last.term) }
        }
        let middle = try position(at: first.index + (last.index - first.index) / 2, in: view)
        try appendPositions(after: first, through: middle, to: &positions, in: view)
        try appendPositions(after: middle, through: last, to: &positions, in: view)
    }
}
