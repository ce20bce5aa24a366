internal import FlotillaPipeline
internal import Keyspace

/// Cluster scans through any node. A page counts as a read of every key that it covers, present or not, so the
/// linearizability check finds stale and missing keys.
extension World {
    mutating func runScans() {
        guard now < options.faultyTime else { return }
        queue.schedule(.redis { $0.runScans() }, at: now + delay(knobs.isSlow ? 2_000 : 300))
        guard let node = nodes.indices.randomElement(using: &random), let frontEnd = frontEnd(of: node) else { return }
        var scan = KvScan(
            shard: 0, start: Self.key(Int(pick([0, 0, 1, 2]))), end: Array("kez".utf8), limit: Int(pick([1, 2, 10])))
        (scan.shards, scan.bytesMax) = ([], Int(pick([0, 0, 12])))
        let sink = ScanSink(scan, began: takeNumber(), frontEnd.host)
        frontEnd.pipeline.handle([KvRequest(id: 0, .scan(scan))], reply: sink)
    }

    fileprivate mutating func check(_ result: KvResponse.Result, of scan: KvScan, began: UInt64) throws {
        if case .failed(let error) = result {
            let isInjectedDamage = !silentDamage.flipped.isEmpty && error.message.hasPrefix("damaged data")
            if error.code.isTransient || isInjectedDamage { return }
        }
        guard case .page(let pairs, let more) = result, pairs.count <= scan.limit, !more || !pairs.isEmpty,
            pairs.first?.key.lexicographicallyPrecedes(scan.start) != true,
            zip(pairs, pairs.dropFirst()).allSatisfy({ $0.key.lexicographicallyPrecedes($1.key) })
        else { try violate("a scan returns \(result)") }
        report.redis[.scans] += 1
        let end = more ? pairs[pairs.count - 1].key + [0] : scan.end
        // The model needs the shard's time for a key with a TTL, and a page does not report it.
        for number in 0..<knobs.keys where !ends(number) {
            let key = Self.key(number)
            guard !key.lexicographicallyPrecedes(scan.start), key.lexicographicallyPrecedes(end) else { continue }
            var read = ClusterHistory.Operation(key: number, client: 0, call: .get, began: began)
            (read.ended, read.outcome) = (takeNumber(), .value(pairs.first { $0.key == key }?.value))
            history.operations.append(read)
        }
    }
}

private final class ScanSink: ResponseSink {
    private let scan: KvScan
    private let began: UInt64
    private let host: SimulatedHost

    init(_ scan: KvScan, began: UInt64, _ host: SimulatedHost) {
        (self.scan, self.began, self.host) = (scan, began, host)
        host.openRequests += 1
    }

    func caller(of id: UInt64) -> Caller { Caller(origin: .unknown) }

    func send(_ response: KvResponse) {
        host.openRequests -= 1
        host.emit { [self] world, _ in try world.check(response.result, of: scan, began: began) }
    }
}
