internal import Synchronization

/// Whether the request of a call may have left this process. A failed call doesn't say: a node that can't be connected to
/// and one that broke off in the middle give the same code.
public final class Departure: Sendable {
    @TaskLocal static var current: Departure?
    private let flag = Atomic(false)

    public init() {}

    public var hasLeft: Bool { flag.load(ordering: .acquiring) }

    func begin() { flag.store(true, ordering: .releasing) }

    /// Makes a call under watch.
    public func watch<Result>(_ call: () async throws -> Result) async rethrows -> Result {
        try await Self.$current.withValue(self, operation: call)
    }
}
