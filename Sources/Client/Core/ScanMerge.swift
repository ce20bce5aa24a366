package import Keyspace

/// Merges the pages of several sources in key order, and decides which pages to request.
///
/// A source is a set of shards that one request reads. Every source is first asked for about twice its share of the
/// result. After that, only the source that is furthest behind is asked. A pair is final once no source is behind it.
/// When enough pairs are buffered, the end of the range moves down to them, which bounds both memory and later reads.
package struct ScanMerge: Sendable {
    /// One request to one source.
    package struct Part: Sendable {
        package let scan: KvScan
        fileprivate let source: Int
        fileprivate let isFirst: Bool
    }

    package enum Mode: Sendable {
        /// Up to `limit` pairs, which the caller takes as they become final.
        case stream
        /// One bounded page, which the caller takes at the end. It reads each shard at most twice.
        case page
    }

    private struct Source {
        let shards: [ShardID]
        /// The source has returned all keys below this one. `nil` once it has no more in the range.
        var next: [UInt8]?
    }

    /// No stored key is this long, so the rest of a bound has no effect.
    private static let boundBytesMax: Int = Limits.keyBytesMax + 1

    private let mode: Mode
    private let shardCount: Int
    private let spareRows: Int
    /// Its `limit` counts the pairs that have not been taken.
    private var scan: KvScan
    private var sources: [Source]
    /// The sources from this index on have had no request.
    private var started: Int = 0
    private var pairs: [KvPair] = []
    private var bytes: Int = 0
    private var isSorted: Bool = true
    package private(set) var requestsInFlight: Int = 0
    /// The range may have keys after the last pair of the result.
    package private(set) var hasMore: Bool = false

    /// - Parameter spareRows: added to each source's share, to make a second request unlikely.
    package init(_ scan: KvScan, _ mode: Mode, sources: [[ShardID]], spareRows: Int = 16) {
        (self.scan, self.mode, self.spareRows) = (scan, mode, spareRows)
        let start = Array(scan.start.prefix(Self.boundBytesMax))
        self.scan.end = Array(scan.end.prefix(Self.boundBytesMax))
        if mode == .page { self.scan.limit = scan.pageRows }
        self.sources = self.scan.limit > 0 ? sources.map { Source(shards: $0, next: start) } : []
        shardCount = sources.reduce(0) { $0 + $1.count }
    }

    /// Returns `nil` if responses must arrive first or, with no request in flight, if the scan is complete.
    package mutating func nextPart() -> Part? {
        while started < sources.count {
            started += 1
            let share = 2 * sources[started - 1].shards.count
            let rows = min(scan.pageRows, scan.pageRows * share / shardCount + spareRows)
            let bytes = mode == .page ? max(1, scan.pageBytes * share / shardCount) : 0
            if let part = part(started - 1, rows: rows, bytes: min(bytes, scan.pageBytes), isFirst: true) {
                return part
            }
        }
        guard requestsInFlight == 0 else { return nil }
        sortAndTrim()
        guard let source = slowestSource else { return nil }
        return part(source, rows: min(scan.pageRows, scan.limit - finalCount), bytes: scan.bytesMax, isFirst: false)
    }

    /// Throws if the scan has failed.
    package mutating func receive(_ result: KvResponse.Result, for part: Part) throws(KvError) {
        requestsInFlight -= 1
        switch result {
        case .page(let page, let more) where !more || !page.isEmpty: add(page, more: more, for: part)
        case .failed(let error) where part.scan.shards != nil && error.refusesShardList: split(part.source)
        case .failed(let error): throw error
        default: throw KvError(.internal, "a scan returned an unexpected response")
        }
    }

    /// Removes and returns the pairs that are final.
    package mutating func take() -> [KvPair] {
        sortAndTrim()
        let count = finalCount
        scan.limit -= count
        guard count < pairs.count else { return exchange(&pairs, with: []) }
        defer { pairs.removeFirst(count) }
        return Array(pairs[..<count])
    }

    private mutating func part(_ source: Int, rows: Int, bytes: Int, isFirst: Bool) -> Part? {
        guard let start = sources[source].next else { return nil }
        var request = scan
        let shards = sources[source].shards
        (request.shard, request.shards) = (shards[0], shards.count > 1 ? shards : nil)
        (request.start, request.limit, request.bytesMax) = (start, rows, bytes)
        requestsInFlight += 1
        return Part(scan: request, source: source, isFirst: isFirst)
    }

    private mutating func add(_ page: [KvPair], more: Bool, for part: Part) {
        sources[part.source].next = nil
        guard let last = page.last else { return }
        if pairs.isEmpty { pairs = page } else { pairs += page }
        isSorted = false
        if more, case let next = last.key + [0], isInRange(next) {
            sources[part.source].next = next
            if page.count < part.scan.limit {
                // The source has spent its byte budget, possibly on values that a scan of keys does not return.
                if mode == .page, !part.isFirst { end(at: next) }
                // With such large values, reading the head of every shard for each page would dominate.
                if mode == .stream, page.count < sources[part.source].shards.count { split(part.source) }
            }
        }
        guard mode == .page else { return }
        for pair in page { bytes += pair.key.count + pair.value.count }
        if pairs.count >= 2 * scan.limit || bytes >= 2 * scan.pageBytes { sortAndTrim() }
    }

    /// A request for one shard follows its migration, and works with every release.
    private mutating func split(_ source: Int) {
        let next = sources[source].next.take()
        sources += sources[source].shards.map { Source(shards: [$0], next: next) }
    }

    private mutating func sortAndTrim() {
        guard !exchange(&isSorted, with: true) else { return }
        if sources.count > 1 { pairs.sort { $0.key.lexicographicallyPrecedes($1.key) } }
        while let last = pairs.last, !isInRange(last.key) { pairs.removeLast() }
        var count = 0
        bytes = 0
        while count < pairs.count {
            bytes += pairs[count].key.count + pairs[count].value.count
            count += 1
            guard count >= scan.limit || mode == .page && bytes >= scan.pageBytes else { continue }
            if count < pairs.count { hasMore = true }
            pairs.removeSubrange(count...)
            end(at: pairs[count - 1].key + [0])
        }
    }

    private mutating func end(at key: [UInt8]) {
        scan.end = key
        for index in sources.indices {
            guard let next = sources[index].next else { continue }
            hasMore = true
            if !isInRange(next) { sources[index].next = nil }
        }
    }

    private func isInRange(_ key: [UInt8]) -> Bool { scan.end.isEmpty || key.lexicographicallyPrecedes(scan.end) }

    private var slowestSource: Int? {
        var slowest: (index: Int, next: [UInt8])?
        for index in sources.indices {
            guard let next = sources[index].next else { continue }
            if slowest.map({ next.lexicographicallyPrecedes($0.next) }) ?? true { slowest = (index, next) }
        }
        return slowest?.index
    }

    private var finalCount: Int {
        guard let next = slowestSource.flatMap({ sources[$0].next }) else { return pairs.count }
        return pairs.firstIndex { !$0.key.lexicographicallyPrecedes(next) } ?? pairs.count
    }
}

extension KvError {
    /// A shard has moved, the cluster version is too old, or the node's release does not know `ScanRange`.
    var refusesShardList: Bool {
        code == .wrongGroup || code == .invalidArgument || code == .failedPrecondition && denial == nil
    }
}

extension RoutingTable {
    /// The shards that can hold keys of the scan's range, by group.
    package func sources(of scan: KvScan) -> [[ShardID]] {
        if Slot.isFixed(from: scan.start, to: scan.end), let shard = shard(of: scan.start) { return [[shard]] }
        return Dictionary(grouping: shardIDs) { group(of: $0)?.rawValue ?? 0 }.values.sorted { $0[0] < $1[0] }
    }
}
