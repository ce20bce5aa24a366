internal import Engines
internal import FlotillaSharding
internal import Keyspace
internal import RaftHost
internal import RaftLog

extension Node where Machine == GroupMachine {
    /// Status counts the keys of smaller shards.
    private static var sampledRowsMin: UInt64 { 256 }

    /// On the leader, adds the keys of earlier releases to their shards' samples. Returns when the task is cancelled.
    func completeKeySamples() async {
        var pause: Duration
        repeat {
            pause = .seconds(5)
            if host?.status.role == .leader, (try? await offloadLong { try self.needsKeySamples() }) == true,
                (try? await propose(GroupCommand.passTime.encoded)) != nil
            {
                // One entry handles a limited number of keys.
                pause = .milliseconds(20)
            }
        } while (try? await Task.sleep(for: pause)) != nil
    }

    private func needsKeySamples() throws -> Bool {
        guard try activeVersion().supports(.keySamples) else { return false }
        let snapshot: any ReadSnapshot = try engine.snapshot()
        defer { snapshot.close() }
        return try GroupReader(layout, in: snapshot).unsampledFamilies().contains {
            try engine.statistics(of: $0).keys >= Self.sampledRowsMin
        }
    }
}
