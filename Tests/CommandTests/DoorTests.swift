import FlotillaCommands
import Keyspace
import Testing

/// The one rule for everything that listens.
@Suite struct DoorTests {
    private func door(_ address: String, asksForPassword: Bool = false) throws -> Door {
        Door(try #require(Address(address)), to: "read every key", asksForPassword: asksForPassword)
    }

    @Test(arguments: ["localhost:1", "127.0.0.1:1", "127.8.9.10:1", "[::1]:1"])
    func onLoopbackNobodyIsAsked(_ address: String) throws {
        #expect(Door.danger(of: [try door(address)]) == nil)
    }

    @Test(arguments: [
        "10.0.0.1:1", "0.0.0.0:1", "[::]:1", "192.0.2.1:0", "node.example:1", "127.example.com:1",
        "127.0.0.1.example.com:1",
    ])
    func whatOthersReachAsksForAPassword(_ address: String) throws {
        #expect(Door.danger(of: [try door(address)]) == "without a password, others could read every key at \(address)")
        #expect(Door.danger(of: [try door(address, asksForPassword: true)]) == nil)
    }

    @Test func everyOpenDoorIsNamedAndNoOther() throws {
        let doors = [
            try door("10.0.0.1:1"), try door("10.0.0.1:2", asksForPassword: true), try door("127.0.0.1:3"),
            Door(try #require(Address("10.0.0.1:4")), to: "read the node's metrics"),
        ]
        #expect(
            Door.danger(of: doors)
                == "without a password, others could read every key at 10.0.0.1:1, and read the node's metrics at 10.0.0.1:4"
        )
        #expect(Door.danger(of: []) == nil)
    }
}
