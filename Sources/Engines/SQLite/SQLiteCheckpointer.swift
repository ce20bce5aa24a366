#if SQLite
    internal import FlotillaCSQLite
    internal import FlotillaSystem
    internal import Glibc

    /// Moves pages from the log into the file beside the commits, on a thread and a connection of its own.
    ///
    /// SQLite's automatic checkpoint runs inside the commit that crosses its limit, which then waits for the file's
    /// sync. A passive checkpoint holds nobody up, but under steady writing it never catches up, and the log would grow
    /// without end: so once the log is long a short last step runs while writers wait.
    ///
    /// The WAL restarts only when no reader uses it, which never happens while readers overlap. The last step therefore
    /// also waits for short readers. Those that start after the checkpoint read only the database file.
    final class SQLiteCheckpointer: @unchecked Sendable {
        /// Pages in the log from which on writers wait for the last step: 32 MiB.
        private static let restartFrames: Int32 = 8_192
        private static let passesMax = 10
        /// The WAL grows by this much before writers wait for readers again: 8 MiB.
        private static let retryFrames: Int32 = 2_048

        private let connection: SQLiteConnection
        /// Two, so that one of them reads while the other one lets go.
        private var guardian: SQLiteConnection
        private var nextGuardian: SQLiteConnection
        private let turns: TurnLock
        private let log: SQLiteLog
        private let fault: SQLiteFault
        private let readers: SQLiteReaders
        private let steps: SQLiteSteps
        /// The WAL's length when writers last waited for readers in vain.
        private var framesAtTimeout: Int32 = 0
        private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
        private let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
        /// A pass has ended.
        private let passed = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
        private var passes: UInt64 = 0
        private var thread: HostThread?
        private var isWanted = false
        private var isStopped = false
        private var isJoined = false
        private var pace = CheckpointPace()

        init(
            file: String, turns: TurnLock, log: SQLiteLog, fault: SQLiteFault, readers: SQLiteReaders,
            steps: SQLiteSteps
        ) throws(EngineError) {
            // First: `deinit` takes them back also where opening fails.
            pthread_mutex_init(mutex, nil)
            pthread_cond_init(condition, nil)
            pthread_cond_init(passed, nil)
            self.turns = turns
            self.log = log
            self.fault = fault
            self.readers = readers
            self.steps = steps
            guardian = try SQLiteConnection(path: file, readOnly: true)
            nextGuardian = try SQLiteConnection(path: file, readOnly: true)
            connection = try SQLiteConnection(path: file, readOnly: false)
            try connection.execute("PRAGMA wal_autocheckpoint = 0")
            try connection.execute("PRAGMA journal_size_limit = 67108864")
            // Until it has read something, a connection knows of no log, and its checkpoints do nothing, successfully.
            _ = try connection.integer("SELECT count(*) FROM sqlite_schema WHERE rowid = 1")
            // `restart` decides how long to wait for readers.
            sqlite3_busy_timeout(connection.raw, 0)
            do { thread = try HostThread(name: "checkpointer") { [self] in run() } } catch { throw EngineError(error) }
        }

        deinit {
            pthread_cond_destroy(condition)
            pthread_cond_destroy(passed)
            pthread_mutex_destroy(mutex)
            mutex.deallocate()
            condition.deallocate()
            passed.deallocate()
        }

        /// A commit left so many pages in the log.
        func note(frames: Int32) {
            pthread_mutex_lock(mutex)
            if pace.wrote(to: frames) {
                isWanted = true
                pthread_cond_signal(condition)
            }
            pthread_mutex_unlock(mutex)
        }

        /// Whoever has written waits here, holding no lock, if checkpoints can't keep up: until the pass that is under way has
        /// ended, or for a while.
        func holdBack() {
            pthread_mutex_lock(mutex)
            defer { pthread_mutex_unlock(mutex) }
            if pace.takePause() { waitForPass(atMost: pace.pause) }
        }

        /// Has a pass made now, and waits for it, unless the log has next to nothing new.
        func catchUp() {
            pthread_mutex_lock(mutex)
            defer { pthread_mutex_unlock(mutex) }
            guard pace.sinceLastPass >= CheckpointPace.lastStep else { return }
            isWanted = true
            pthread_cond_signal(condition)
            waitForPass(atMost: CheckpointPace.pauseMax)
        }

        /// With `mutex`.
        private func waitForPass(atMost pause: Duration) {
            var end = timespec()
            clock_gettime(CLOCK_REALTIME, &end)
            end.tv_nsec += Int(pause / .nanoseconds(1))
            end.tv_sec += end.tv_nsec / 1_000_000_000
            end.tv_nsec %= 1_000_000_000
            let pass = passes
            while passes == pass, pthread_cond_timedwait(passed, mutex, &end) == 0 {}
        }

        /// Moves what is in the log and nobody reads behind, beside the writers.
        ///
        /// - Returns: pages in the log, and how many of them are in the file now; `nil`: there was no room, or somebody else is
        ///   at it.
        private func move(isLast: Bool = false) -> (frames: Int32, moved: Int32)? {
            pthread_mutex_lock(mutex)
            pace.beginPass(isLast: isLast)
            pthread_mutex_unlock(mutex)
            let start = ContinuousClock.now
            let result = moveLog()
            let time = ContinuousClock.now - start
            pthread_mutex_lock(mutex)
            pace.endPass(moved: result?.moved, after: time)
            passes += 1
            pthread_cond_broadcast(passed)
            pthread_mutex_unlock(mutex)
            return result
        }

        /// Want of room fails again where somebody waits for it: at a commit, when the log can't grow. A failed sync doesn't, and
        /// what it was to sync is only in the log: that one must not begin anew.
        private func moveLog() -> (frames: Int32, moved: Int32)? {
            do throws(EngineError) {
                let result = try connection.moveLog()
                return fault.isFound ? nil : result
            } catch {
                fault.note(error)
                return nil
            }
        }

        /// Waits for the checkpoint that is running, if any.
        func stop() {
            pthread_mutex_lock(mutex)
            isStopped = true
            let joins = !isJoined
            isJoined = true
            pthread_cond_signal(condition)
            pthread_mutex_unlock(mutex)
            if joins { thread?.join() }
        }

        /// Moves all of the log into the file and empties it; true if nobody's reading was in the way. Only after `stop`.
        func finish() -> Bool {
            guard let (frames, moved) = moveLog(), frames == moved, log.willReset() else { return false }
            return sqlite3_wal_checkpoint_v2(connection.raw, "main", SQLITE_CHECKPOINT_TRUNCATE, nil, nil) == SQLITE_OK
        }

        private func run() {
            while true {
                pthread_mutex_lock(mutex)
                while !isWanted, !isStopped { pthread_cond_wait(condition, mutex) }
                isWanted = false
                let isStopped = isStopped
                pthread_mutex_unlock(mutex)
                if isStopped { return }
                checkpoint()
            }
        }

        private func checkpoint() {
            // Before the pass: if a long reader ends during it, writers must not wait for its backlog.
            let timeout = readerTimeout()
            // While `guardian` reads, no writer can begin the log anew, so the note of it can be taken back in time.
            guard (try? guardian.beginReading()) != nil else { return guardian.endReading() }
            guard let (frames, moved) = move() else { return guardian.endReading() }
            let isLong = frames >= Self.restartFrames
            guard isLong || moved == frames else { return guardian.endReading() }
            if isLong, !approachEnd(from: (frames, moved)), timeout == .zero { return guardian.endReading() }
            try? turns.withTurn { () throws(EngineError) in
                if isLong {
                    guardian.endReading()
                    if !restart(within: timeout), timeout > .zero { framesAtTimeout = framesNow }
                } else {
                    if framesNow == frames { log.willReset() }
                    guardian.endReading()
                }
            }
            guardian.endReading()
        }

        /// How long writers may wait for readers: 250 ms per 32 MiB of WAL, up to 1 s. They do not wait for a reader that is
        /// unlikely to end in time, such as an export.
        private func readerTimeout() -> Duration {
            let frames = framesNow
            if frames < framesAtTimeout { framesAtTimeout = 0 }
            let timeout = CheckpointPace.pauseMax * min(4, Double(frames) / Double(Self.restartFrames))
            return frames - framesAtTimeout >= Self.retryFrames && readers.oldestAge < timeout / 2 ? timeout : .zero
        }

        /// Checkpoints the rest of the WAL while writers wait. Returns whether the next commit restarts it.
        private func restart(within timeout: Duration) -> Bool {
            let deadline = ContinuousClock.now + timeout
            func waitForReaders() -> Bool {
                guard .now < deadline, readers.oldestAge < timeout else { return false }
                // The wait must not look like a stalled disk.
                steps.add()
                usleep(1_000)
                return true
            }
            while true {
                guard let (frames, moved) = moveLog() else { return false }
                if moved == frames { break }
                guard waitForReaders() else { return false }
            }
            log.willReset()
            while sqlite3_wal_checkpoint_v2(connection.raw, "main", SQLITE_CHECKPOINT_RESTART, nil, nil) != SQLITE_OK {
                guard waitForReaders() else { return false }
            }
            return true
        }

        /// Moves what came during each pass in the next one, as long as they get shorter: whatever is left is moved while
        /// writers wait. A pass goes no further than the oldest reader has read, so `guardian` reads anew for each.
        ///
        /// - Returns: whether the last step may follow.
        private func approachEnd(from first: (frames: Int32, moved: Int32)) -> Bool {
            var (pass, last) = (first, Int32.max)
            // Who begins to read when all is moved reads past the log, and keeps nobody from beginning it anew.
            // By the end as it is now: a pass tells of the one that it found when it began.
            for _ in 0..<Self.passesMax where pass.moved < framesNow {
                guard (try? nextGuardian.beginReading()) != nil else {
                    nextGuardian.endReading()
                    break
                }
                guardian.endReading()
                swap(&guardian, &nextGuardian)
                guard let next = move(isLast: true) else { return false }
                let count = next.moved - pass.moved
                pass = next
                guard count > CheckpointPace.lastStep, count < last / 4 * 3 else { break }
                last = count
            }
            return CheckpointPace.hasCaughtUp(pass)
        }

        private var framesNow: Int32 {
            pthread_mutex_lock(mutex)
            defer { pthread_mutex_unlock(mutex) }
            return pace.end
        }
    }
#endif
