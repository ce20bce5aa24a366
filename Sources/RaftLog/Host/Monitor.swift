internal import Glibc

/// A lock with a condition, whose deadlines are monotonic: a step of the wall clock must not stop ticks.
final class Monitor: @unchecked Sendable {
    private static let attemptsMax: Int = 256

    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)

    init() {
        pthread_mutex_init(mutex, nil)
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        pthread_cond_init(condition, &attributes)
        pthread_condattr_destroy(&attributes)
    }

    deinit {
        pthread_cond_destroy(condition)
        pthread_mutex_destroy(mutex)
        condition.deallocate()
        mutex.deallocate()
    }

    func withLock<Result>(_ body: () -> Result) -> Result {
        pthread_mutex_lock(mutex)
        defer { pthread_mutex_unlock(mutex) }
        return body()
    }

    /// Spins for a few microseconds, and never sleeps. Returns `nil` if the lock stays taken.
    func withLockIfAvailable<Result>(_ body: () -> Result) -> Result? {
        guard (0..<Self.attemptsMax).contains(where: { _ in pthread_mutex_trylock(mutex) == 0 }) else { return nil }
        defer { pthread_mutex_unlock(mutex) }
        return body()
    }

    /// With the lock, which is free meanwhile. False: the deadline, in monotonic milliseconds, has come.
    func wait(until deadline: UInt64? = nil) -> Bool {
        guard let deadline else {
            pthread_cond_wait(condition, mutex)
            return true
        }
        var time = timespec(tv_sec: Int(deadline / 1000), tv_nsec: Int(deadline % 1000) * 1_000_000)
        return pthread_cond_timedwait(condition, mutex, &time) != ETIMEDOUT
    }

    func wakeOne() { pthread_cond_signal(condition) }
    func wakeAll() { pthread_cond_broadcast(condition) }
}
