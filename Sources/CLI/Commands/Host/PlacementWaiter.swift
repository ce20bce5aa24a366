import Client
import FlotillaClientCommands
import FlotillaCommandSupport
import FlotillaHost
import FlotillaPlacement
internal import FlotillaSystem

/// Prints the progress of placement until a condition holds.
struct PlacementWaiter {
    /// The wait ends if placement is blocked or the controller is unavailable for this long, or for --timeout.
    private static let blockedSecondsMin: Double = 30
    /// The last request can prolong the wait by this much.
    private static let requestTimeout: Duration = .seconds(10)

    private let cluster: ClusterOptions
    private let controller: ControllerClient

    init(_ cluster: ClusterOptions, _ controller: ControllerClient? = nil) {
        (self.cluster, self.controller) = (cluster, controller ?? cluster.makeController())
    }

    func wait(until isDone: (HostListing) -> Bool) async throws -> HostListing {
        let limit = Duration.seconds(min(max(cluster.timeout, Self.blockedSecondsMin), ArgumentLimits.waitSecondsMax))
        var (deadline, shown) = (ContinuousClock.now + limit, [String]())
        var cause: String?
        while .now < deadline {
            var lines: [String] = []
            do {
                if let listing = try await controller.hosts(timeout: Self.requestTimeout) {
                    if isDone(listing) { return listing }
                    let activities = listing.overview.activities
                    if !activities.isEmpty, !activities.contains(where: \.waiting) { deadline = .now + limit }
                    (lines, cause) = (activities.map(\.line), activities.first(where: \.waiting)?.line)
                }
            } catch {
                guard error.code == .unavailable else { throw error }
                (lines, cause) = ([error.message], error.message)
            }
            for line in lines where !shown.contains(line) { note(line) }
            shown = lines
            try await Task.sleep(for: .milliseconds(250))
        }
        throw ClientError(
            .unavailable,
            "placement is waiting and continues in the background; see `flotilla host list`"
                + (cause.map { " (\($0))" } ?? ""))
    }
}
