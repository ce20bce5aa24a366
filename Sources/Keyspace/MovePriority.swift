/// How migrations share a node with its clients.
public enum MovePriority: UInt8, CaseIterable, Sendable {
    /// Migrations pause for most of the time while clients are active.
    case low = 1
    /// The default: clients keep most of their throughput.
    case normal = 2
    /// Only `--move-rate` limits migrations.
    case high = 3

    /// The name on the command line.
    public var name: String {
        switch self {
        case .low: "low"
        case .normal: "normal"
        case .high: "high"
        }
    }
}
