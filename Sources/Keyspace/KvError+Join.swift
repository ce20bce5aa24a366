extension KvError {
    /// Part of the protocol, so it must not be reworded: 70b7754 identifies this refusal by its text alone.
    private static let unreachableNodePrefix: String = "no node answers at "

    /// The controller's refusal to join a group with a node that it cannot reach.
    package static func joiningNodeUnreachable(_ address: String, gid: GroupID) -> KvError {
        KvError(
            .failedPrecondition,
            "\(unreachableNodePrefix)\(address); start the nodes of group \(gid) first, or pass --force")
    }

    /// Whether a join was refused because of a node that may still be starting.
    package var isJoiningNodeUnreachable: Bool {
        code == .failedPrecondition && message.hasPrefix(Self.unreachableNodePrefix)
    }
}
