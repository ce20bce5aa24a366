import ArgumentParser
import Client
import Engines
import FlotillaClientCommands
import FlotillaCommandSupport
internal import FlotillaHost
import FlotillaSharding
internal import FlotillaSystem
import Keyspace

struct CheckCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "check", abstract: "Compare the replicas of every shard and of the controller now.",
        discussion: """
            A copy that differs from the majority is set aside and replaced. The check reads all data at full speed.
            Exits with 2 on a difference, and with 69 if a member could not be checked.
            """)

    private static let retryDelay: Duration = .milliseconds(100)
    /// Attempts to find all controller nodes at one log index.
    private static let controllerAttempts: Int = 20

    @OptionGroup var cluster: ClusterOptions
    @Option(help: "Only this group.") var gid: GroupID?
    @Option(
        help: ArgumentHelp(
            "Where no majority agrees, replace the other copies with this node's. Needs --gid.", valueName: "id"))
    var trust: UInt64?

    func validate() throws {
        if trust != nil, gid == nil || gid == .controller {
            throw ValidationError("--trust needs the --gid of a shard group.")
        }
    }

    func run() async throws {
        let client: StatusClient = cluster.makeStatusClient()
        let survey: ClusterSurvey = try await ClusterSurvey(cluster.probe, client)
        let groups: [GroupID] = Set(survey.upgrade.nodes.map(\.gid)).filter { $0 == gid ?? $0 }.sorted()
        if let gid, groups.isEmpty {
            throw ClientError(.failedPrecondition, "group \(gid) has not joined; see `flotilla group status`")
        }
        do { try VersionGate.checkFeature(.consistencyChecks, active: survey.upgrade.active) } catch {
            throw ClientError(.failedPrecondition, error.message)
        }
        var results: [CheckOutput] = []
        for gid in groups {
            let addresses: [String] = survey.upgrade.nodes.filter { $0.gid == gid }.map(\.address)
            let result: CheckOutput =
                try await gid == .controller
                ? checkController(addresses, survey, client) : checkGroup(gid, addresses, survey, client)
            if cluster.format == .table { try StandardOutput.writeLine(result.text) }
            results.append(result)
        }
        if cluster.format == .json { try writeJSON(["groups": results]) }
        if results.contains(where: { !$0.mismatches.isEmpty }) { throw Exit.notFound }
        if results.contains(where: { !$0.unchecked.isEmpty }) { throw Exit.unavailable }
    }

    private func checkGroup(
        _ gid: GroupID, _ addresses: [String], _ survey: ClusterSurvey, _ client: StatusClient
    ) async throws -> CheckOutput {
        let reachable: [(key: String, value: NodeStatus)] = survey.statuses
            .filter { $1.gid == gid && $1.id == trust ?? $1.id }
            .sorted { ($0.value.role == .leader ? 0 : 1, $0.key) < ($1.value.role == .leader ? 0 : 1, $1.key) }
        guard let (address, status) = reachable.first else {
            guard let trust else { return CheckOutput(groupId: gid, unchecked: addresses) }
            throw ClientError(
                .failedPrecondition,
                "node \(trust) is not a running member of group \(gid); see `flotilla group status`")
        }
        func addressOf(_ id: UInt64) -> String { status.members.first { $0.id == id }?.address ?? "node \(id)" }
        let deadline: ContinuousClock.Instant = .now + .seconds(cluster.timeout)
        while true {
            do throws(ClientError) {
                let result: StatusClient.CheckResult = try await client.check(
                    survey.party(gid), at: address, trustsNode: trust != nil)
                let mismatches: [CheckOutput.Mismatch] = result.mismatches.map {
                    CheckOutput.Mismatch(shard: CheckScope(name: $0.scope)?.shard, damaged: $0.outvoted.map(addressOf))
                }
                return CheckOutput(groupId: gid, mismatches: mismatches, unchecked: result.unchecked.map(addressOf))
            } catch {
                if KvError.Denial(message: error.message) != nil { throw error }
                if deadline <= .now { return CheckOutput(groupId: gid, unchecked: addresses, error: error.message) }
            }
            try await Task.sleep(for: Self.retryDelay)
        }
    }

    /// The controller's leader repairs a difference by itself.
    private func checkController(
        _ addresses: [String], _ survey: ClusterSurvey, _ client: StatusClient
    ) async throws -> CheckOutput {
        var states: [String: ControllerReplicaState] = [:]
        for _ in 0..<Self.controllerAttempts {
            for address in addresses where survey.statuses[address] != nil {
                states[address] = try? ControllerReplicaState(
                    encoded: await client.controllerState(of: survey.party(.controller), at: address))
            }
            if Set(states.values.map(\.applied)).count <= 1 { break }
            try await Task.sleep(for: Self.retryDelay)
        }
        let newest: UInt64? = states.values.map(\.applied).max()
        let hashes: [String: ContentHash] = states.filter { $1.applied == newest }.mapValues(\.hash)
        var output: CheckOutput = CheckOutput(groupId: .controller, unchecked: addresses.filter { hashes[$0] == nil })
        guard Set(hashes.values).count > 1 else { return output }
        let majority: ContentHash? = hashes.values.first { hash in hashes.count { $1 == hash } > addresses.count / 2 }
        output.mismatches = [CheckOutput.Mismatch(damaged: hashes.filter { $1 != majority ?? $1 }.keys.sorted())]
        return output
    }
}
