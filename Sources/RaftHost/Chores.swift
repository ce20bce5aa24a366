internal import Engines
internal import Glibc
internal import RaftLog
internal import Synchronization

/// Whatever takes long in a directory and nobody waits for, on a thread of its own.
final class Chores: Sendable {
    enum Chore: Sendable {
        case drop([FamilyID])
        case reclaim
        case stock
    }

    let lane = Lane()
    private let engine: any StorageEngine
    private let families: FamilyTable
    private let spareFamilies: Int
    /// When the next slice is due; `nil`: there is nothing to reclaim. Only the lane's thread has it.
    private let reclaimAt = Mutex<Milliseconds?>(0)
    private let lastError = Mutex<EngineError?>(nil)

    init(_ engine: any StorageEngine, _ families: FamilyTable, spareFamilies: Int) {
        self.engine = engine
        self.families = families
        self.spareFamilies = spareFamilies
        post(.stock)
    }

    func post(_ chore: Chore) { lane.post { [self] in attempt(chore) } }

    /// What went wrong with the last one.
    var complaint: EngineError? { lastError.withLock { $0 } }

    func run() {
        lane.run {
            if reclaimAt.withLock({ $0 ?? .max }) <= HostClock.monotonic() { attempt(.reclaim) }
            return reclaimAt.withLock { $0 }
        }
    }

    private func attempt(_ chore: Chore) {
        do throws(EngineError) {
            try reclaimAt.withLock { (reclaimAt) throws(EngineError) in try carryOut(chore, &reclaimAt) }
            lastError.withLock { $0 = nil }
        } catch {
            lastError.withLock { $0 = error }
        }
    }

    private func carryOut(_ chore: Chore, _ reclaimAt: inout Milliseconds?) throws(EngineError) {
        switch chore {
        case .drop(let unmapped):
            reclaimAt = reclaimAt ?? 0
            for (number, family) in unmapped.enumerated() {
                do throws(EngineError) { try engine.dropFamily(family) } catch {
                    later(.drop(Array(unmapped[number...])), after: error)
                    throw error
                }
            }
        case .reclaim:
            // One slice at a time: whatever else is to be done comes between them.
            do throws(EngineError) {
                reclaimAt = nil
                let start = HostClock.monotonic()
                guard try engine.reclaim() else { return }
                let end = HostClock.monotonic()
                reclaimAt = end + max(1, Milliseconds(SliceRest.after(.milliseconds(end - start)) / .milliseconds(1)))
            } catch {
                later(.reclaim, after: error)
                throw error
            }
        case .stock:
            do throws(EngineError) { try families.stock(spareFamilies) } catch {
                later(.stock, after: error)
                throw error
            }
        }
    }

    /// A full disk is not the end: dropping may make room, and others may. Nor is a file that somebody else holds.
    private func later(_ chore: Chore, after error: EngineError) {
        switch error {
        case .noSpace, .busy: break
        default: return
        }
        usleep(200_000)
        post(chore)
    }
}
