extension GeoQuery {
    private typealias Match = (entry: ScoredMember, meters: Double)

    /// The memory of a match, or of the details in its reply, beyond the budget's overhead per element.
    private static let matchBytes: Int = 32
    private static let detailBytes: Int = 192

    func execute(_ call: Call) throws -> Reply {
        let matches = try area.map(matches) ?? []
        guard let destination else { return .array(try matches.map(reply)) }
        let members = matches.map {
            storesDistances ? ScoredMember(member: $0.entry.member, score: $0.meters / metersPerUnit) : $0.entry
        }
        return try SortedSetValue.store(members, at: destination, call)
    }

    private func matches(in area: GeoArea) throws -> [Match] {
        let limit = limit ?? .max
        var found: [Match] = []
        // Memory that was charged for matches that have since been dropped.
        var freedBytes = 0
        var needsMore: Bool { !acceptsAny || found.count < limit }
        func keepBest() throws {
            guard let isDescending else { return }
            try source.elements.charge(found.count * Self.matchBytes)
            found.sort { $0.meters == $1.meters ? $0.entry < $1.entry : ($0.meters > $1.meters) == isDescending }
            while found.count > limit { freedBytes += found.removeLast().entry.member.count + Self.matchBytes }
        }
        for range in area.scoreRanges where needsMore {
            try source.elements.charge(GeoPoint.cost)
            try source.visitSorted(
                from: SortedSetValue.indexPrefix(Double(range.lowerBound)),
                to: SortedSetValue.indexPrefix(Double(range.upperBound)), reverse: false
            ) { entry in
                try source.elements.charge(GeoPoint.cost)
                guard let meters = area.distance(to: GeoPoint(score: entry.score)) else { return true }
                let bytes = entry.member.count + Self.matchBytes
                if bytes <= freedBytes { freedBytes -= bytes } else { try source.elements.retain(bytes) }
                found.append((entry, meters))
                if found.count / 2 > limit { try keepBest() }
                return needsMore
            }
        }
        try keepBest()
        return found
    }

    private func reply(_ match: Match) throws -> Reply {
        guard hasDetails else { return .bytes(match.entry.member) }
        try source.elements.retain(Self.detailBytes)
        var items = [Reply.bytes(match.entry.member)]
        if withDistance { items.append(.text((match.meters / metersPerUnit).text(decimals: 4))) }
        // The score lies in one of the area's ranges, so it fits.
        if withHash { items.append(.integer(Int(match.entry.score))) }
        if withCoordinates { items.append(GeoPoint(score: match.entry.score).reply) }
        return .array(items)
    }
}
