/// The operations that a benchmark's clients send. `OperationGenerator` defines their proportions.
public enum OperationMix: String, CaseIterable, Sendable {
    case put, get
    /// Half gets, half puts.
    case mix
    /// Writes every key of the data set once, in batches.
    case load
    case ycsbA = "ycsb-a", ycsbB = "ycsb-b", ycsbC = "ycsb-c", ycsbE = "ycsb-e", ycsbF = "ycsb-f"

    /// YCSB's default Zipf exponent.
    package static let ycsbSkew: Double = 0.99

    package var isYCSB: Bool { rawValue.hasPrefix("ycsb") }
}
