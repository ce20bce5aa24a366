import FlotillaPlacement
import Keyspace
import Testing

@Suite struct InitSurveyTests {
    private let empty = HostRegistry(id: "new", settings: .init())

    private func host(_ name: String, join: String = "bcd", uptime: UInt64 = 60_000) -> HostIdentity {
        var host = HostIdentity(id: name, address: "\(name):1", zone: "", processID: name, join: join.map { "\($0):1" })
        host.uptimeMilliseconds = uptime
        return host
    }

    /// Returns the first step that is not a request.
    private func run(_ survey: inout InitSurvey, _ hosts: [HostIdentity]) throws -> InitSurvey.Step? {
        for _ in 0..<10 {
            let step = try survey.next()
            guard case .identify(let address) = step else { return step }
            if let found = hosts.first(where: { $0.address == address }) {
                survey.record(found, at: address)
            } else {
                survey.record(failure: "down", at: address)
            }
        }
        return nil
    }

    @Test func everyRestartGetsTheWholeTimeToRejoin() throws {
        var hosts = [host("b"), host("c", uptime: 2_000), host("d")]
        var survey = InitSurvey(on: hosts[0], creating: empty, hostsMin: 3)
        #expect(try run(&survey, hosts) == .wait(milliseconds: 5_000))
        hosts[1].uptimeMilliseconds = 1_000
        #expect(try run(&survey, hosts) == .wait(milliseconds: 6_000))
        hosts[1].registry = HostRegistry(id: "old", settings: .init())
        #expect(throws: InitSurvey.alreadyInitialized("c:1")) { try run(&survey, hosts) }
    }

    @Test(arguments: ["bcd", "abcd"], 0..<4) func everyCommandHasTheSameArbiter(join: String, start: Int) throws {
        let hosts = [host("a", join: join), host("b"), host("c"), host("d")]
        var survey = InitSurvey(on: hosts[start], creating: empty, hostsMin: 3)
        let arbiter: String? = if case .create(_, let address) = try run(&survey, hosts) { address } else { nil }
        #expect(arbiter == "b:1")
    }

    @Test func listedHostMustRespond() {
        var survey = InitSurvey(on: host("b"), creating: empty, hostsMin: 1)
        let error = #expect(throws: KvError.self) { try run(&survey, [host("b"), host("d")]) }
        #expect(error?.message.hasPrefix("init needs the host c:1") == true)
    }

    @Test func retryJoinsItsOwnCluster() throws {
        var hosts = [host("b"), host("c")]
        hosts[1].registry = empty
        var survey = InitSurvey(on: hosts[0], creating: empty, hostsMin: 3)
        #expect(try run(&survey, hosts) == .join(empty))
    }
}
