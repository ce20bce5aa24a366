package import RaftLog

/// Assigns a source replica to each target replica of a migration: the one on its host, else one in its zone, else any.
///
/// Each target replica computes the whole assignment from its own probes. If two disagree, the copy is only slower.
package struct SenderChoice: Sendable {
    package struct Replica: Sendable {
        var address: String
        var id: ReplicaID
        var locality: Locality
        var formats: [String]

        package init(_ id: ReplicaID, at address: String, in locality: Locality, formats: [String]) {
            (self.id, self.address, self.locality, self.formats) = (id, address, locality, formats)
        }
    }

    private let sources: [Replica]
    private let targets: [Replica]

    /// Both lists have the replicas that have responded. The source's leader comes first.
    package init(sources: [Replica], targets: [Replica]) { (self.sources, self.targets) = (sources, targets) }

    var firstSource: String? { sources.first?.address }

    /// The senders for one of the targets, best first.
    package func senders(for target: Replica) -> [(address: String, terms: ExportTerms)] {
        let rankings = targets.map { (target: $0, sources: ranking(for: $0)) }
        return ranking(for: target).enumerated().map { rank, source in
            let sharers = rankings.filter { $0.sources[rank].id == source.id }.map(\.target)
            // Early releases report no formats.
            let formats = target.formats.filter { format in
                sharers.allSatisfy { $0.formats.isEmpty || $0.formats.contains(format) }
            }
            var terms = ExportTerms(formats: formats, receivers: sharers.count)
            terms.takesFiles = sharers.count == 1 && target.locality.distance(to: source.locality) == .sameHost
            if rank == 0 { terms.otherSenders = Set(rankings.map { $0.sources[0].id }).subtracting([source.id]) }
            return (source.address, terms)
        }
    }

    /// Among equally near sources, one without a receiver on its own host is better: it leaves the others' files alone.
    private func ranking(for target: Replica) -> [Replica] {
        func cost(_ index: Int) -> (Locality.Distance, Int, Int) {
            let source = sources[index].locality
            let neighbors = targets.count { $0.locality.distance(to: source) == .sameHost }
            return (target.locality.distance(to: source), neighbors, index)
        }
        return sources.indices.sorted { cost($0) < cost($1) }.map { sources[$0] }
    }
}
