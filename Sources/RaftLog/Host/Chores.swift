internal import Engines
internal import RaftLog
internal import Synchronization

/// Whatever takes long in a directory and nobody waits for, on a thread of its own.
final class Chores: Sendable {
    enum Chore: Sendable {
        case drop([FamilyID])
        case reclaim
        case stock
        /// Starts the delay before `persist`.
        case schedulePersist
        case persist
    }

    /// What is to be done at a time.
    private struct Agenda {
        /// When the next slice is due; `nil`: there is nothing to reclaim.
        var reclaimAt: Milliseconds? = 0
        var persistAt: Milliseconds?
        /// What has failed. One pause is for all of them: each try takes the engine from its writers.
        private var retries: [Chore] = []
        private var retryAt: Milliseconds = 0

        var wakeAt: Milliseconds? { [reclaimAt, persistAt, retries.isEmpty ? nil : retryAt].compactMap(\.self).min() }

        mutating func takeDue(now: Milliseconds) -> Chore? {
            if persistAt ?? .max <= now { return .persist }
            if !retries.isEmpty, retryAt <= now { return retries.removeFirst() }
            return reclaimAt ?? .max <= now ? .reclaim : nil
        }

        /// A full disk is not the end: dropping may make room, and others may. Nor is a file that somebody else holds.
        mutating func retry(_ chore: Chore, after error: EngineError) {
            switch error {
            case .noSpace, .busy: break
            default: return
            }
            let now = HostClock.monotonic()
            if retryAt <= now { retryAt = now + retryPause }
            if case .reclaim = chore { reclaimAt = retryAt } else { retries.append(chore) }
        }
    }

    private static let retryPause: Milliseconds = 200
    private static let persistDelay: Milliseconds = 1_000

    let lane = Lane()
    private let engine: any StorageEngine
    private let families: FamilyTable
    private let spareFamilies: Int
    private let defersWrites: Bool
    private let isPersistDue: Atomic<Bool> = Atomic(false)
    /// Only the lane's thread has it.
    private let agenda = Mutex(Agenda())
    private let lastError = Mutex<EngineError?>(nil)

    init(_ engine: any StorageEngine, _ families: FamilyTable, spareFamilies: Int) {
        self.engine = engine
        self.families = families
        self.spareFamilies = spareFamilies
        defersWrites = engine.capabilities.defersWrites
        post(.stock)
    }

    func post(_ chore: Chore) { lane.post { [self] in attempt(chore) } }

    /// Bounds how long applied state stays only in memory. After a crash, it is the proof that entries were committed.
    func noteWrite() {
        if defersWrites, !isPersistDue.exchange(true, ordering: .relaxed) { post(.schedulePersist) }
    }

    /// What went wrong with the last one.
    var complaint: EngineError? { lastError.withLock { $0 } }

    func run() {
        lane.run {
            if let due = agenda.withLock({ $0.takeDue(now: HostClock.monotonic()) }) { attempt(due) }
            return agenda.withLock { $0.wakeAt }
        }
    }

    private func attempt(_ chore: Chore) {
        do throws(EngineError) {
            try agenda.withLock { (agenda) throws(EngineError) in try carryOut(chore, &agenda) }
            switch chore {
            case .schedulePersist, .persist: break
            case .drop, .reclaim, .stock: lastError.withLock { $0 = nil }
            }
        } catch {
            lastError.withLock { $0 = error }
        }
    }

    private func carryOut(_ chore: Chore, _ agenda: inout Agenda) throws(EngineError) {
        switch chore {
        case .schedulePersist: agenda.persistAt = HostClock.monotonic() + Self.persistDelay
        case .persist:
            agenda.persistAt = nil
            isPersistDue.store(false, ordering: .relaxed)
            // No acknowledgement depends on it, so a failure only schedules another attempt.
            do { try engine.sync() } catch { noteWrite() }
        case .drop(let unmapped):
            agenda.reclaimAt = agenda.reclaimAt ?? 0
            for (number, family) in unmapped.enumerated() {
                do throws(EngineError) { try engine.dropFamily(family) } catch {
                    agenda.retry(.drop(Array(unmapped[number...])), after: error)
                    throw error
                }
            }
        case .reclaim:
            // One slice at a time: whatever else is to be done comes between them.
            do throws(EngineError) {
                agenda.reclaimAt = nil
                let start = HostClock.monotonic()
                guard try engine.reclaim() else { return }
                let end = HostClock.monotonic()
                let rest = SliceRest.long.duration(after: .milliseconds(end - start))
                agenda.reclaimAt = end + max(1, Milliseconds(rest / .milliseconds(1)))
            } catch {
                agenda.retry(.reclaim, after: error)
                throw error
            }
        case .stock:
            do throws(EngineError) { try families.stock(spareFamilies) } catch {
                agenda.retry(.stock, after: error)
                throw error
            }
        }
    }
}
