package import FlotillaAuth
package import FlotillaRESP
package import Keyspace

/// Work of a Redis connection that does not pass the request pipeline.
package enum NodeTask: Sendable {
    case logIn(Credentials?)
    case kill(ClientFilter)
    case query(NodeQuestion)
    /// Fills in the replies to the server commands of a transaction, after publishing its scripts' messages.
    case complete(RESPValue, [Int: NodeQuestion], [Publication])
    /// Converts an error to a reply, which may redirect the client.
    case refuse(KvError, slot: Int)
}

/// The I/O layer of a Redis connection.
package protocol ConnectionDelegate: AnyObject {
    /// Returns the reply, or `nil` if it will arrive in the mailbox under `number`.
    func perform(_ task: NodeTask, number: Int, _ mailbox: Mailbox) -> RESPValue?
    /// Sends the messages in order. `done` gets one reply for each command, on any thread.
    func publish(_ commands: [PendingPublication], done: @escaping @Sendable ([RESPValue]) -> Void)
    func setSubscribed(_ isSubscribed: Bool, to topic: Topic, _ mailbox: Mailbox)
    /// Replaces the connection's timer. `nil` cancels it.
    func setTimer(milliseconds: UInt64?, _ fire: @escaping @Sendable () -> Void)
    /// Follows a login, and every run of started commands.
    ///
    /// - Parameter onlyLastCommand: they were key commands, which change no setting of the connection.
    func stateChanged(commands: Int, onlyLastCommand: Bool)
    func audit(_ event: Conversation.AuditEvent)
}

/// Accounts for the memory of replies that are not written yet.
package protocol ReplyBudget: AnyObject, Sendable {
    var isHalfFull: Bool { get }
    var isFull: Bool { get }
    func add(_ bytes: Int)
    func remove(_ bytes: Int)
}
