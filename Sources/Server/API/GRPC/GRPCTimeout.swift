/// The `grpc-timeout` header: at most eight digits and a unit ("gRPC over HTTP2", grpc/grpc).
package enum GRPCTimeout {
    /// Returns `nil` for a malformed value.
    package static func nanoseconds(_ header: String) -> UInt64? {
        guard header.utf8.count <= 9, let amount = UInt64(header.dropLast()) else { return nil }
        let unit: UInt64
        switch header.last {
        case "H": unit = 3_600_000_000_000
        case "M": unit = 60_000_000_000
        case "S": unit = 1_000_000_000
        case "m": unit = 1_000_000
        case "u": unit = 1_000
        case "n": unit = 1
        default: return nil
        }
        return min(amount, .max / unit) * unit
    }
}
