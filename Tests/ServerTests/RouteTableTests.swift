import Keyspace
import Testing
import Wire

@Suite struct RouteTableTests {
    private let hosts = (1...5).map { Address(host: "db\($0)", port: 5_000) }
    private let replica = Address(host: "db1", port: 5_004)
    private let own = ServerGreeting(clusterID: Array(repeating: 1, count: 16), hostPort: 5_000)
    private let other = ServerGreeting(clusterID: Array(repeating: 2, count: 16))

    @Test func triesThePreferredHostFirstAndThenTheOneThatRespondedLast() {
        var table = RouteTable(endpoints: hosts)
        table.received(own, from: hosts[3])
        #expect(table.forwarders(to: replica, preferring: .direct) == [hosts[3], hosts[0], hosts[1]])
        #expect(
            table.forwarders(to: replica, preferring: .tunnel(through: hosts[4])) == [hosts[4], hosts[3], hosts[0]])
        #expect(!table.forwarders(to: hosts[3], preferring: .direct).contains(hosts[3]))
    }

    @Test func silentEndpointsMakeWayForTheOthers() {
        var table = RouteTable(endpoints: hosts)
        for host in table.forwarders(to: replica, preferring: .direct) { table.willConnect(through: host) }
        #expect(table.forwarders(to: replica, preferring: .direct).prefix(2) == hosts.suffix(2))
    }

    @Test func handRunNodesAndOldHostsAreNotAskedForTunnels() {
        var table = RouteTable(endpoints: Array(hosts.prefix(3)))
        table.received(ServerGreeting(), from: hosts[0])
        #expect(table.forwarders(to: replica, preferring: .direct).isEmpty)
        table.received(own, from: hosts[1])
        #expect(table.forwarders(to: replica, preferring: .direct) == [hosts[1], hosts[2]])
    }

    @Test func onlyAKnownOtherClusterAtALearnedAddressIsForeign() {
        var table = RouteTable(endpoints: hosts)
        #expect(!table.isForeign(other, at: replica))
        table.received(own, from: hosts[0])
        #expect(!table.isForeign(other, at: replica), "an unused endpoint may be only a default")
        table.connected(to: hosts[0], by: .direct)
        #expect(table.isForeign(other, at: replica))
        #expect(!table.isForeign(own, at: replica) && !table.isForeign(ServerGreeting(), at: replica))
        #expect(!table.isForeign(other, at: hosts[1]))
    }

    @Test func behindAForwardedPortOnlyTheOwnClusterIsReachedDirectly() {
        let forwarded = Address(host: "localhost", port: 15_000)
        var table = RouteTable(endpoints: [forwarded])
        #expect(table.endpointToIdentify(before: replica) == forwarded)
        #expect(table.endpointToIdentify(before: forwarded) == nil)
        table.received(own, from: forwarded)
        #expect(table.endpointToIdentify(before: replica) == nil)
        #expect([own, other, ServerGreeting()].map { table.isForeign($0, at: replica) } == [false, true, true])
    }

    @Test func aReachableEndpointDoesNotChangeThePreferredRoute() {
        var table = RouteTable(endpoints: hosts)
        table.connected(to: replica, by: .tunnel(through: hosts[1]))
        table.connected(to: hosts[0], by: .direct)
        #expect(table.preferred == .tunnel(through: hosts[1]))
        table.connected(to: replica, by: .direct)
        #expect(table.preferred == .direct)
    }

    @Test func aFailureDelaysOnlyTheTunnelsToItsAddress() {
        var table = RouteTable(endpoints: hosts)
        table.tunnelsFailed(to: replica, now: .seconds(1))
        #expect(table.hasJustFailed(replica, now: .seconds(1)) && !table.hasJustFailed(hosts[0], now: .seconds(1)))
        #expect(!table.hasJustFailed(replica, now: .seconds(1) + RouteTable.retryDelay))
    }
}
