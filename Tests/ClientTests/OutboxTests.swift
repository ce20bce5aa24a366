import Keyspace
import Testing
import Wire

@Suite struct OutboxTests {
    @Test func everythingThatQueuedLeavesAtOnceAndInOrder() {
        let outbox = Outbox<Int>(countMax: 10, bytesMax: 1_000)
        for number in 0..<5 { outbox.push(number, bytes: 1) }
        #expect(outbox.drainNow() == [0, 1, 2, 3, 4])
    }

    @Test func aFullQueueRefusesAndForgetsNothing() {
        let outbox = Outbox<Int>(countMax: 2, bytesMax: 100)
        #expect(outbox.push(1, bytes: 60))
        #expect(!outbox.push(2, bytes: 60))
        #expect(outbox.push(3, bytes: 40))
        #expect(!outbox.push(4, bytes: 0))
        #expect(outbox.drainNow() == [1, 3])
    }

    @Test func oneElementAboveTheBoundStillPassesAlone() {
        let outbox = Outbox<Int>(countMax: 2, bytesMax: 10)
        #expect(outbox.push(1, bytes: 1_000))
        #expect(outbox.drainNow() == [1])
    }

    @Test func closingLetsOutWhatIsThereAndEndsIt() {
        let outbox = Outbox<Int>(countMax: 10, bytesMax: 100)
        outbox.push(1, bytes: 1)
        outbox.close()
        #expect(!outbox.push(2, bytes: 1))
        #expect(outbox.drainNow() == [1])
        #expect(outbox.drainNow() == nil)
    }
}

@Suite struct AddressTests {
    @Test(arguments: ["localhost:50051", "127.0.0.1:1", "[::1]:65535", "node-1.example:0"])
    func anAddressReadsBackAsItWasWritten(_ text: String) {
        #expect(Address(text)?.description == text)
    }

    @Test(arguments: ["", ":", "localhost", ":50051", "host:", "host:65536", "host:-1", "a b:1", "host:x"])
    func whatIsNoAddressIsRefused(_ text: String) { #expect(Address(text) == nil) }

    @Test func localhostIsTheLoopbackAddressThatServersBindTo() {
        #expect(Address("localhost:1")?.numericHost == "127.0.0.1")
        #expect(Address("localhost:1")?.isLoopback == true)
        #expect(Address("10.0.0.1:1")?.isLoopback == false)
        #expect(Address("300.0.0.1:1") == nil)
    }
}
