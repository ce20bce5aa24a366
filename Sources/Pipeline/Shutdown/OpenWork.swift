internal import Synchronization

/// Counts the work that a node finishes before it stops, and refuses new requests during a `Shutdown`.
package final class OpenWork: Sendable {
    package enum Kind: Sendable {
        case request
        /// A write without a session. A change of leader would leave its outcome unknown.
        case leaderWrite
        /// A Redis connection or a requeue, which may start further requests.
        case client
    }

    package enum Admission: UInt8, AtomicRepresentable, Sendable {
        case all
        /// Redis clients start no command that may consume data, such as a pop or a script.
        case nonConsuming
        /// The node's own pops and requeues arrive as forwarded requests too.
        case forwarded
        case none
    }

    private let requests: Atomic<Int> = Atomic(0)
    private let leaderWrites: Atomic<Int> = Atomic(0)
    private let clients: Atomic<Int> = Atomic(0)
    private let admission: Atomic<Admission> = Atomic(.all)
    /// When a consuming command last started or finished, in monotonic milliseconds. 0 if none has.
    let lastConsumption: Atomic<UInt64> = Atomic(0)

    package init() {}

    package var isStopping: Bool { admission.load(ordering: .relaxed) != .all }
    package var admitsClients: Bool { admits(isForwarded: false) }

    func admit(_ admitted: Admission) { admission.store(admitted, ordering: .sequentiallyConsistent) }

    @inline(__always)
    func admits(isForwarded: @autoclosure () -> Bool) -> Bool {
        switch admission.load(ordering: .relaxed) {
        case .all, .nonConsuming: true
        case .forwarded: isForwarded()
        case .none: false
        }
    }

    package func begin(_ kind: Kind) { add(1, to: kind) }
    package func end(_ kind: Kind) { add(-1, to: kind) }
    package func count(_ kind: Kind) -> Int { add(0, to: kind) }

    @discardableResult
    private func add(_ change: Int, to kind: Kind) -> Int {
        switch kind {
        case .request: requests.add(change, ordering: .acquiringAndReleasing).newValue
        case .leaderWrite: leaderWrites.add(change, ordering: .acquiringAndReleasing).newValue
        case .client: clients.add(change, ordering: .acquiringAndReleasing).newValue
        }
    }
}
