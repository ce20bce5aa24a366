internal import Keyspace
internal import RaftLog

/// The requests of a `GroupDriver`'s jobs that have no response yet, and the effects that the runner has not taken.
struct PendingRequests: Sendable {
    /// The job that receives the response.
    enum Owner: Hashable {
        case map, membership, missingShard, expiry, sweep
        case records, commands, abortReports, target(GroupID)
        case migration(ShardEpoch, attempt: UInt64)
    }

    typealias Entry = (request: DriverRequest, owner: Owner, deadline: Milliseconds)

    private var entries: [UInt64: Entry] = [:]
    private var lastID: UInt64 = 0
    var effects: GroupDriver.Effects = GroupDriver.Effects()

    var deadlines: [Milliseconds] { entries.values.map(\.deadline) }

    func has(_ owner: Owner) -> Bool { entries.values.contains { $0.owner == owner } }
    func expired(at now: Milliseconds) -> [UInt64] { entries.filter { $0.value.deadline <= now }.keys.sorted() }

    mutating func send(_ request: DriverRequest, for owner: Owner, now: Milliseconds) {
        lastID += 1
        entries[lastID] = (request, owner, now + request.timeout)
        effects.calls.append(GroupDriver.Call(id: lastID, request: request))
    }

    mutating func log(_ note: MoveNote?) { if let note { effects.notes.append(note) } }
    mutating func remove(_ id: UInt64) -> Entry? { entries.removeValue(forKey: id) }

    /// Their responses will be ignored.
    mutating func cancel(where isCancelled: (Owner) -> Bool) {
        entries = entries.filter { !isCancelled($0.value.owner) }
        effects.calls.removeAll { [entries] in entries[$0.id] == nil }
    }
}
