/// Where a replica runs. Both names are empty unless a host manages it, and before release 0.5.0.
package struct Locality: Sendable, Equatable {
    package enum Distance: Comparable {
        case sameHost, sameZone, far
    }

    package var host: String
    package var zone: String

    package init(host: String = "", zone: String = "") { (self.host, self.zone) = (host, zone) }

    package func distance(to other: Locality) -> Distance {
        !host.isEmpty && host == other.host ? .sameHost : !zone.isEmpty && zone == other.zone ? .sameZone : .far
    }
}
