internal import Engines
internal import FlotillaSystem
internal import Glibc

/// Runs the client reads that miss the row cache.
///
/// Reads that the engine answers from memory are cheapest on few threads, where they share snapshots and wakeups. The
/// pool therefore uses more threads only in proportion to the reads that block, or when the queue stops moving.
final class ReaderPool: @unchecked Sendable {
    private typealias Job = (desk: ReadDesk, read: ClientRead)

    /// Wakes one particular thread.
    private final class Signal {
        private let semaphore: UnsafeMutablePointer<sem_t> = .allocate(capacity: 1)

        init() { sem_init(semaphore, 0, 0) }

        deinit {
            sem_destroy(semaphore)
            semaphore.deallocate()
        }

        func send() { sem_post(semaphore) }
        func wait() { while sem_wait(semaphore) != 0 {} }
    }

    /// A faster read cannot have waited for a disk.
    private static let blockedNanosecondsMin: UInt64 = 50_000
    /// In nanoseconds. A read that runs for longer between its waits is limited by the CPU.
    private static let cpuPerWaitMax: UInt64 = 100_000
    /// A read that needs this much CPU time returns megabytes. Many of them at once would exceed the memory budget.
    private static let largeNanosecondsMin: UInt64 = 2_000_000
    /// The reads of a stalled queue may be large. It adds a few threads at once, and then one per so many intervals.
    private static let (quickThreads, intervalsPerThread): (Int, Int) = (3, 100)
    private static let watchdogMicroseconds: UInt32 = 1_000
    /// How long replies wait for the next queued reads. If one of those blocks, the watchdog sends them.
    private static let replyDelayNanoseconds: UInt64 = 400_000

    private let replies: ReplyBatch
    private let threadsMax: Int
    private let busyThreads: Int
    /// Also starts the threads.
    let watchdog: Lane = Lane()

    /// Guards everything below.
    private let monitor: Monitor = Monitor()
    /// Bounded by the callers' admission limits. `front` is in reverse order.
    private var (front, back): ([Job], [Job]) = ([], [])
    private var (posted, taken): (Int, Int) = (0, 0)
    private var threads: [HostThread] = []
    /// The last one wakes first: its stack and its allocator's and engine's thread caches are still warm.
    private var idle: [Signal] = []
    /// Includes threads that are about to be started.
    private var threadCount: Int = 1
    /// Threads that have been told to work, and those of them that have not woken yet.
    private var (active, waking): (Int, Int) = (0, 0)
    /// Threads that are still in the read they had when the queue last stalled, at `stalledAt` taken reads.
    private var (stalled, stalledAt): (Int, Int) = (0, 0)
    /// Since a read last finished.
    private var stalledIntervals: Int = 0
    /// A moving average.
    private var blockedShare: Double = 0
    private var isWatched: Bool = false
    private var isClosed: Bool = false

    /// The caller runs `watchdog` and one `work` on threads of its own.
    ///
    /// - Parameter busyThreads: how many to use while no read blocks.
    init(threadsMax: Int, busyThreads: Int, replies: ReplyBatch) {
        (self.threadsMax, self.busyThreads, self.replies) = (threadsMax, busyThreads, replies)
    }

    func post(_ reads: [ClientRead], of desk: ReadDesk) {
        let (wakeups, wasWatched): ([Signal], Bool) = monitor.withLock {
            for read in reads { back.append((desk, read)) }
            posted += reads.count
            defer { isWatched = true }
            return (activateThreads(), isWatched)
        }
        for signal in wakeups { signal.send() }
        if !wasWatched { watchdog.post { [self] in watch() } }
    }

    /// Call it after all desks have closed.
    func close() {
        let started: [HostThread] = monitor.withLock {
            isClosed = true
            while let signal = idle.popLast() { signal.send() }
            defer { threads = [] }
            return threads
        }
        watchdog.close()
        for thread in started { thread.join() }
    }

    /// Needs the lock.
    private var wanted: Int {
        let replacements: Int = min(stalled, Self.quickThreads + stalledIntervals / Self.intervalsPerThread)
        return min(threadsMax, busyThreads + replacements + Int(2 * blockedShare * Double(threadsMax)))
    }

    /// Needs the lock. Returns the threads to wake.
    private func activateThreads() -> [Signal] {
        let added: Int = max(0, min(wanted - active, posted - taken - waking))
        (active, waking) = (active + added, waking + added)
        while threadCount < active {
            threadCount += 1
            watchdog.post { [self] in startThread() }
        }
        var wakeups: [Signal] = []
        while wakeups.count < added, let signal = idle.popLast() { wakeups.append(signal) }
        return wakeups
    }

    /// If the system refuses, the existing threads do the work.
    private func startThread() {
        monitor.withLock {
            if !isClosed, let thread = try? HostThread(name: "read-pool", { [self] in work() }) {
                threads.append(thread)
            }
        }
    }

    /// Repeats until the pool has been idle for one interval.
    private func watch() {
        let before: (taken: Int, posted: Int) = monitor.withLock { (taken, posted) }
        usleep(Self.watchdogMicroseconds)
        if monitor.withLock({ taken == before.taken }) { replies.flush() }
        monitor.withLock {
            if taken == before.taken, taken < before.posted, waking == 0 {
                (stalled, stalledAt) = (active, taken)
                stalledIntervals += 1
                for signal in activateThreads() { signal.send() }
            }
            isWatched = posted > before.taken
            if isWatched { watchdog.post { [self] in watch() } }
        }
    }

    /// Returns after `close`.
    func work() {
        let signal = Signal()
        var usage: Usage
        var batch: ReadDesk.Batch?
        /// The batch's snapshot was taken after this many reads had been confirmed and posted.
        var covered: Int = 0
        while true {
            var next: (job: Job, number: Int, posted: Int)?
            let (isWanted, isOpen): (Bool, Bool) = monitor.withLock {
                guard waking > 0 else {
                    if !isClosed { idle.append(signal) }
                    return (false, !isClosed)
                }
                waking -= 1
                next = take()
                return (true, true)
            }
            guard isOpen else { return }
            guard isWanted else {
                signal.wait()
                continue
            }
            usage = Self.threadUsage()
            var flushedAt = HostClock.nanoseconds()
            while let (job, number, posted) = next {
                if batch?.desk !== job.desk || number > covered {
                    batch?.finish()
                    (batch, covered) = (ReadDesk.Batch(job.desk), posted)
                }
                let start: UInt64 = HostClock.nanoseconds()
                batch?.answer(job.read, replies)
                let (earlier, elapsed): (Usage, UInt64) = (usage, HostClock.nanoseconds() - start)
                if elapsed >= Self.blockedNanosecondsMin { usage = Self.threadUsage() }
                let isLarge: Bool =
                    elapsed >= Self.largeNanosecondsMin && usage.cpu >= earlier.cpu + Self.largeNanosecondsMin
                next = monitor.withLock {
                    if number <= stalledAt { stalled -= 1 }
                    stalledIntervals = 0
                    blockedShare += ((Self.hasWaitedForDisk(from: earlier, to: usage) ? 1 : 0) - blockedShare) / 64
                    if isLarge { blockedShare /= 4 }
                    guard !isLarge || active <= wanted else {
                        active -= 1
                        return nil
                    }
                    defer { for signal in activateThreads() { signal.send() } }
                    return take()
                }
                if next == nil || start + elapsed >= flushedAt + Self.replyDelayNanoseconds {
                    replies.flush()
                    flushedAt = start + elapsed
                }
            }
            batch.take()?.finish()
        }
    }

    /// Needs the lock. Without a job, the calling thread becomes idle.
    private func take() -> (job: Job, number: Int, posted: Int)? {
        if front.isEmpty {
            swap(&front, &back)
            front.reverse()
        }
        guard let job = front.popLast() else {
            active -= 1
            return nil
        }
        taken += 1
        return (job, taken, posted)
    }

    /// How often a thread has blocked, not counting preemptions, the blocks that it has read from a local disk, and its
    /// CPU time in nanoseconds.
    private typealias Usage = (switches: Int, blocks: Int, cpu: UInt64)

    /// A long scan in memory also blocks now and then, on a lock. More threads would only make that more frequent.
    /// A network file system counts no blocks, so frequent waits count too.
    private static func hasWaitedForDisk(from earlier: Usage, to later: Usage) -> Bool {
        let switches = UInt64(later.switches - earlier.switches)
        return switches > 0 && (later.blocks > earlier.blocks || later.cpu - earlier.cpu < switches * cpuPerWaitMax)
    }

    private static func threadUsage() -> Usage {
        // Glibc hides RUSAGE_THREAD from Swift.
        let thisThread: Int32 = 1
        var usage: rusage = rusage()
        getrusage(thisThread, &usage)
        var time: timespec = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return (usage.ru_nvcsw, usage.ru_inblock, UInt64(time.tv_sec * 1_000_000_000 + time.tv_nsec))
    }
}
