internal import Engines
internal import FlotillaSharding
internal import RaftHost
internal import RaftLog

extension Node where Machine == GroupMachine {
    private static var trimInterval: Milliseconds { 1_000 }

    /// On the leader, corrects late expiries once a quorum's clocks agree. Returns when the task is cancelled.
    func correctExpiries() async {
        await repeatOnChange {
            guard let host, host.status.role == .leader else { return Self.trimInterval }
            let isDue: Bool? = try? await offload { [engine, layout] in
                let snapshot: any ReadSnapshot = try engine.snapshot()
                defer { snapshot.close() }
                return try GroupReader(layout, in: snapshot).canCorrectExpiries(at: host.time)
            }
            guard isDue == true, (try? await propose(GroupCommand.passTime.encoded)) != nil else {
                return Self.trimInterval
            }
            // One entry handles a limited number of keys.
            return 10
        }
    }
}
