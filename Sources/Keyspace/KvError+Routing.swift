extension KvError.Code {
    /// The request was not executed, and another node may serve it.
    package var isMisrouted: Bool { self == .notLeader || self == .noLeader || self == .wrongGroup }

    /// The request was not executed, and may succeed later or on another node.
    package var isTransient: Bool { isMisrouted || self == .busy || self == .unavailable }
}
