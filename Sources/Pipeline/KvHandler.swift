package import FlotillaDataModel
package import Keyspace

/// Takes the answers to requests that came together. Never blocks; any thread may call it, any number of times.
package protocol ResponseSink: AnyObject, Sendable {
    func send(_ response: KvResponse)
    /// By default, it converts the outcome to the wire format.
    func send(_ outcome: CommandOutcome, for id: UInt64)
    func caller(of id: UInt64) -> Caller
    /// So many answers wait already for whoever has asked this that no more should be made for now: reads answer "busy" instead.
    func isFull(for id: UInt64) -> Bool
}

extension ResponseSink {
    package func send(_ responses: [KvResponse]) { for response in responses { send(response) } }
    package func send(_ outcome: CommandOutcome, for id: UInt64) {
        send(KvResponse(id: id, .transacted(outcome.released)))
    }
    package func isFull(for id: UInt64) -> Bool { false }
}

/// What a door hands requests to, whatever protocol brought them. Every request is answered exactly once, in any order.
package protocol KvHandler: Sendable {
    func handle(_ requests: [KvRequest], reply: any ResponseSink)
    /// No other node could serve its pending requests, so a client gains nothing by resending them.
    var isLeader: Bool { get }
}

extension KvHandler {
    package var isLeader: Bool { false }
}
