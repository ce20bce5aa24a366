public import RaftLog

/// Why a request gets no proper answer.
@usableFromInline
enum Dismissal {
    case notLeader(hint: ReplicaID?)
    case busy
    case unknown
}

/// `Proposals` without their type of reply: a table that had it would look up what its rows are like for each of them.
@usableFromInline
protocol AnyProposals: AnyObject, Sendable {
    func fail(_ place: Int, _ reason: Dismissal)
}

/// Who waits for proposals that came together.
@usableFromInline
final class Proposals<Reply: Sendable>: AnyProposals {
    @usableFromInline let done: @Sendable (_ place: Int, ProposalResult<Reply>) -> Void

    @inlinable
    init(_ done: @escaping @Sendable (_ place: Int, ProposalResult<Reply>) -> Void) { self.done = done }

    @usableFromInline
    func fail(_ place: Int, _ reason: Dismissal) {
        switch reason {
        case .notLeader(let hint): done(place, .notLeader(hint: hint))
        case .busy: done(place, .busy)
        case .unknown: done(place, .unknown)
        }
    }
}

/// Who waits for the driver.
enum Waiter: Sendable {
    /// - Parameter isEarly: it is answered before this replica has written what came of it: a majority has it.
    case proposal(any AnyProposals, place: Int, isEarly: Bool)
    case read(@Sendable (ReadResult) -> Void)
    /// They came together, and are answered one behind the other.
    case reads([ClientRead])

    /// Requests that it stands for.
    var count: Int { if case .reads(let all) = self { all.count } else { 1 } }

    func fail(_ reason: Dismissal) {
        let answer: ReadResult = if case .notLeader(let hint) = reason { .notLeader(hint: hint) } else { .busy }
        switch self {
        case .proposal(let proposals, let place, _): proposals.fail(place, reason)
        case .read(let done): done(answer)
        case .reads(let all): for read in all { _ = read.answer(answer) }
        }
    }
}

/// Waiters by the tokens under which the driver knows them.
struct WaiterTable {
    private var next: UInt64 = 1
    private(set) var waiting: [UInt64: Waiter] = [:]
    /// Requests, of which some may wait together.
    private(set) var count = 0
    var isStopped = false

    /// The token says so itself: the writer needn't look at the table.
    static func isEarly(_ token: UInt64) -> Bool { token & 1 == 1 }

    mutating func add(_ waiter: Waiter) -> UInt64 {
        let token = if case .proposal(_, _, isEarly: true) = waiter { next << 1 | 1 } else { next << 1 }
        next += 1
        waiting[token] = waiter
        count += waiter.count
        return token
    }

    /// What clients have brought together, as inputs of the driver.
    mutating func add(
        _ commands: [[UInt8]], of together: any AnyProposals, reads: [ClientRead], to inputs: inout [ReplicaInput]
    ) {
        for (place, command) in commands.enumerated() {
            inputs.append(
                .propose(command, token: add(.proposal(together, place: place, isEarly: true)), isUrgent: false))
        }
        if !reads.isEmpty { inputs.append(.read(token: add(.reads(reads)), isUrgent: false)) }
    }

    mutating func take(_ token: UInt64) -> Waiter? {
        guard let waiter = waiting.removeValue(forKey: token) else { return nil }
        count -= waiter.count
        return waiter
    }

    mutating func takeProposals() -> [Waiter] {
        let tokens = waiting.filter { if case .proposal = $0.value { true } else { false } }.keys.sorted()
        return tokens.compactMap { take($0) }
    }

    mutating func takeAll() -> [Waiter] {
        defer { (waiting, count) = ([:], 0) }
        return Array(waiting.values)
    }
}
