internal import Keyspace
internal import RaftLog

/// Runs one `MissingShard` attempt after another while apply waits for a shard.
struct MissingShardFetcher: Sendable {
    private static let retryDelay: Milliseconds = 500

    private var running: MissingShard?
    private var previous: MissingShard?
    private(set) var wakeAt: Milliseconds = 0

    /// Another missing shard is fetched without the retry delay.
    mutating func observe(_ replica: GroupDriver.Replica) {
        if let name = replica.waitsFor, StagedShard.shard(ofName: name) != previous?.shard, running == nil {
            wakeAt = 0
        }
    }

    mutating func run(
        _ replica: GroupDriver.Replica, of party: Party, _ map: ShardMap?, _ requests: inout PendingRequests,
        now: Milliseconds
    ) {
        guard running == nil, now >= wakeAt, let name = replica.waitsFor, let shard = StagedShard.shard(ofName: name)
        else { return }
        let source = map?.row(shard.shard)?.move.flatMap { $0.epoch == shard.epoch ? map?.sourceGroup($0.from) : nil }
        running = MissingShard(shard, from: source, to: party, replica, after: previous)
        perform(running?.begin(), &requests, now)
    }

    mutating func handle(_ response: DriverResponse, _ requests: inout PendingRequests, now: Milliseconds) {
        perform(running?.handle(response, now: now), &requests, now)
    }

    private mutating func perform(_ step: MissingShard.Step?, _ requests: inout PendingRequests, _ now: Milliseconds) {
        switch step {
        case nil: break
        case .ask(let request, let note):
            requests.log(note)
            requests.send(request, for: .missingShard, now: now)
        case .over(let note):
            requests.log(note)
            (previous, wakeAt) = (running.take(), now + Self.retryDelay)
        }
    }
}
