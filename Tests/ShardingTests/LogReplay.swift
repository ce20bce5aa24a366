import Engines
import FlotillaSharding
import RaftLog

/// Applies a recorded log and hashes the state after each entry.
///
/// `scripts/generate logs` compiles this file against past releases, so it uses only the API that all of them have.
enum LogReplay {
    /// Reads lines of `STAMP PAYLOAD [HASH]` and returns them with the hashes that this build produces.
    static func run(_ lines: [String], isController: Bool, on engine: any StorageEngine) throws -> [String] {
        try isController ? run(lines, ControllerMachine(), engine) : run(lines, GroupMachine(), engine)
    }

    static func payload(of line: String) -> [UInt8] {
        let digits = line.split(separator: " ")[1].compactMap(\.hexDigitValue)
        return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
    }

    private static func run(_ lines: [String], _ machine: some StateMachine, _ engine: any StorageEngine) throws
        -> [String]
    {
        let families = try FamilyTable(engine: engine)
        let layout = try families.layout(of: 7)
        let member = Member(
            id: ReplicaID(1), address: "n1", incarnation: Incarnation(high: 1, low: 1), standing: .voter)
        var setup = WriteBatch()
        BootstrapRecord(clusterID: [1], gid: 7, membership: Membership(members: [member])).write(to: layout, in: &setup)
        // The logs activate an empty shard 0 under these epochs.
        for epoch in [10, 20] {
            let note = StagedShard(hashes: ShardHashes(), sessions: 0).encoded
            layout.putStaged("shard/0/\(epoch)", StagedFamily(family: nil, note: note), in: &setup)
        }
        try engine.write(setup, durability: .buffered)
        var storage = try reading(engine) { try GroupStorage.open(layout, machine: machine, in: $0).storage }
        return try lines.map { line in
            let words = line.split(separator: " ")
            let index = storage.applied.position.index + 1
            var request = WriteRequest(serial: index)
            let entry = Entry(
                index: index, term: 1, kind: .command, stamp: UInt64(words[0]) ?? 0, payload: payload(of: line))
            request.commands = [WriteRequest.Command(entry: entry, token: nil)]
            let effects = try reading(engine) { view in
                var batch = StorageBatch(view: view) { () throws(EngineError) in try families.take() }
                _ = try storage.execute(request, in: &batch)
                return batch.batch
            }
            try engine.write(effects, durability: .buffered)
            let hash =
                storage.applied.position.index == index ? try reading(engine) { try stateHash(layout, $0) } : "stopped"
            return "\(words[0]) \(words[1]) \(hash)"
        }
    }

    private static func reading<Value>(_ engine: any StorageEngine, _ body: (any ReadSnapshot) throws -> Value) throws
        -> Value
    {
        let view = try engine.snapshot()
        defer { view.close() }
        return try body(view)
    }

    /// Leaves out message text, and the histories that releases keep differently: past maps and migration decisions.
    private static func stateHash(_ layout: GroupLayout, _ view: any ReadSnapshot) throws -> String {
        var hash = ContentHash()
        func add(_ key: [UInt8], _ value: [UInt8]) {
            key.withUnsafeBytes { key in value.withUnsafeBytes { hash.add(key: key, value: $0) } }
        }
        let (header, families) = try SnapshotHeader.read(layout, in: view)
        for row in header.stateRows {
            let key = row.key.dropFirst()
            let isDecision = key.count == 17 && key.starts(with: "d\0".utf8)
            if isDecision || ["changed/", "oldest"].contains(where: { key.starts(with: $0.utf8) }) { continue }
            add(row.key, key.starts(with: "request/".utf8) ? Array(row.value.prefix(2)) : row.value)
        }
        for (name, family) in zip(header.families, families) where name != "configs" {
            add(Array(name.utf8), Array(try view.contentHash(of: family).description.utf8))
        }
        return String(hash.description.suffix(12))
    }
}
