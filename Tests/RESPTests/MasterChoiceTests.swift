import FlotillaRESP
import Keyspace
import Testing

/// Hosts that run one round each second. Host N has the Redis port N.
private struct Hosts {
    var choices: [MasterChoice]
    var now: UInt64 = 0
    var leaderTerms: [Int: UInt64] = [:]
    var unready: Set<Int> = []
    var dead: Set<Int> = []
    /// Requests from and to them time out.
    var cutOff: Set<Int> = []
    /// They run a release without reports.
    var old: Set<Int> = []
    /// The new master's port in each `+switch-master`, by host.
    var switches: [Int: [Int]] = [:]

    init(_ count: Int = 3, leader: Int) {
        choices = (1...count).map(Self.start)
        leaderTerms[leader] = 1
        run(15)
        switches = [:]
    }

    static func start(_ number: Int) -> MasterChoice {
        MasterChoice(
            host: "h\(number)", redis: Address(host: "db", port: number),
            sentinel: Address(host: "db", port: 20 + number))
    }

    var numbers: [Int] { Array(1...choices.count) }
    var masters: [Int?] { numbers.filter { !dead.contains($0) }.map { choices[$0 - 1].master?.port } }

    mutating func run(_ seconds: Int) {
        for _ in 0..<seconds {
            now += 1_000
            for number in numbers where !dead.contains(number) { round(on: number) }
        }
    }

    mutating func round(on number: Int) {
        var responses: [String: MasterChoice.Response] = [:]
        for peer in numbers where peer != number {
            let report = old.contains(peer) ? nil : choices[peer - 1].report(now: now)
            responses["h\(peer)"] =
                !cutOff.isDisjoint(with: [peer, number]) ? .timedOut : dead.contains(peer) ? .failed : .report(report)
        }
        let hosts = numbers.map { "h\($0)" }
        choices[number - 1].record(responses, of: hosts, leaderTerm: leaderTerms[number] ?? 0, start: now)
        for event in choices[number - 1].choose(isReady: !unready.contains(number)).prefix(1) {
            let words = String(decoding: event.payload, as: UTF8.self).split(separator: " ")
            switches[number, default: []].append(Int(words[4]) ?? 0)
        }
    }
}

@Suite struct MasterChoiceTests {
    private var hosts = Hosts(leader: 2)

    @Test mutating func aNewLeaderIsFollowedOnceItIsStable() {
        #expect(hosts.masters == [2, 2, 2])
        for term: UInt64 in 2...9 {
            hosts.leaderTerms = [term % 2 == 0 ? 1 : 3: term]
            hosts.run(5)
        }
        #expect(hosts.switches.isEmpty)
        hosts.run(7)
        #expect(hosts.switches == [1: [3], 2: [3], 3: [3]])
    }

    @Test mutating func aDeadMasterIsReplacedByTheNewLeaderAtOnce() {
        (hosts.dead, hosts.leaderTerms) = ([2], [3: 2])
        hosts.round(on: 3)
        hosts.round(on: 1)
        #expect(hosts.masters == [3, 3] && hosts.switches.isEmpty, "the event waits until clients have reconnected")
        hosts.run(1)
        #expect(hosts.switches == [1: [3], 3: [3]])
    }

    @Test mutating func anUnreadyLeaderNamesAReadyHost() {
        hosts.unready = [2]
        hosts.run(2)
        #expect(hosts.masters == [1, 1, 1] && !hosts.choices[1].isNamedByPeer)
        hosts.unready = [1, 2, 3]
        hosts.run(2)
        #expect(hosts.masters == [nil, nil, nil])
    }

    /// It has not noticed yet that it is unready.
    @Test mutating func aHostThatIsCutOffNamesNone() {
        hosts.cutOff = [1]
        hosts.run(1)
        #expect(hosts.masters == [2, 2, 2])
        hosts.run(1)
        #expect(hosts.masters == [nil, 2, 2] && hosts.switches.isEmpty)
    }

    @Test func aPausedMasterDoesNotTakeItsClientsBack() {
        var hosts = Hosts(leader: 1)
        (hosts.dead, hosts.leaderTerms) = ([1], [1: 1, 3: 2])
        hosts.run(5)
        hosts.dead = []
        hosts.round(on: 3)
        hosts.run(3)
        #expect(hosts.switches == [1: [2], 2: [2], 3: [2]])
    }

    /// Its subscribers may have had no master when they connected.
    @Test mutating func aRestartedHostAnnouncesTheMaster() {
        hosts.choices[0] = Hosts.start(1)
        hosts.run(3)
        #expect(hosts.switches == [1: [2]])
    }

    @Test mutating func hostsThatShareARedisAddressHaveOneMaster() {
        hosts.choices = (1...3).map { MasterChoice(host: "h\($0)", redis: Address(host: "lb", port: 1), sentinel: nil) }
        hosts.run(15)
        #expect(hosts.choices.map(\.isMaster) == [false, true, false])
    }

    @Test mutating func theOnlySurvivorServesIfItLeads() {
        hosts.dead = [1, 3]
        hosts.run(2)
        #expect(hosts.masters == [2])
    }

    @Test mutating func aHostAmongOlderOnesNamesItself() {
        hosts.old = [2, 3]
        hosts.run(1)
        #expect(hosts.masters[0] == 1)
    }

    @Test mutating func eachPortListsTheOtherHostsPortsOfItsKind() {
        hosts.dead = [3]
        hosts.run(1)
        func entry(_ port: Int, _ flags: String) -> RESPValue {
            .map(["name", "db:\(port)", "ip", "db", "port", "\(port)", "flags", flags].map { .string($0) })
        }
        for (isSentinelPort, base) in [(false, 0), (true, 20)] {
            let view = hosts.choices[0].view(isSentinelPort: isSentinelPort)
            let expected = [entry(base + 2, "sentinel"), entry(base + 3, "s_down,sentinel")]
            #expect(view.reply(to: .sentinels(name: Array("flotilla".utf8))) == .array(expected))
        }
    }

    @Test mutating func aRoundThatWasOvertakenIsIgnored() {
        hosts.choices[0].record(
            ["h2": .failed, "h3": .failed], of: ["h1", "h2", "h3"], leaderTerm: 0, start: hosts.now - 500)
        #expect(hosts.choices[0].choose(isReady: true).isEmpty && hosts.masters == [2, 2, 2])
    }

    /// Every sequence of three faults, followed by a calm period with any one host down.
    @Test func hostsAgreeOnAReadyHostAfterAnyFaults() {
        for sequence in 0..<12 * 12 * 12 {
            var hosts = self.hosts
            for (step, fault) in [sequence % 12, sequence / 12 % 12, sequence / 144].enumerated() {
                let number = fault % 3 + 1
                switch fault / 3 {
                case 0: hosts.leaderTerms = [number: UInt64(step + 2)]
                case 1: hosts.unready.formSymmetricDifference([number])
                case 2: hosts.cutOff.formSymmetricDifference([number])
                default: hosts.choices[number - 1] = Hosts.start(number)
                }
                hosts.run(1 + sequence % 3)
            }
            (hosts.unready, hosts.cutOff, hosts.dead) = ([], [], [sequence % 4])
            hosts.run(3)
            let master = hosts.masters[0]
            #expect(master != nil && master != sequence % 4 && Set(hosts.masters).count == 1, "sequence \(sequence)")
        }
    }
}
