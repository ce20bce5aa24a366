internal import Glibc
internal import Synchronization

/// The CPU time of one thread. A writer that is applying an expensive entry uses CPU time; one whose disk stalls does not.
final class ThreadClock: Sendable {
    private static let stepMilliseconds: Int = 5

    private let clock: Mutex<clockid_t?> = Mutex(nil)

    /// Call it on the thread to measure.
    func attach() {
        var id = clockid_t()
        if pthread_getcpuclockid(pthread_self(), &id) == 0 { clock.withLock { $0 = id } }
    }

    /// Coarse, so that polling for a disk or a lock rarely advances it.
    var steps: UInt64 {
        var time = timespec()
        guard let id = clock.withLock({ $0 }), clock_gettime(id, &time) == 0 else { return 0 }
        return UInt64((time.tv_sec * 1_000 + time.tv_nsec / 1_000_000) / Self.stepMilliseconds)
    }
}
