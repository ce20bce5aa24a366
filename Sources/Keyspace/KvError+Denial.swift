extension KvError {
    /// Why access control refused a request.
    ///
    /// A denial has the code `failedPrecondition`, which all client releases treat as final. Its message starts with the
    /// raw value, which is part of the protocol.
    package enum Denial: String, Sendable, CaseIterable {
        case unauthenticated = "authentication failed: "
        case permissionDenied = "permission denied: "

        package init?(message: String) {
            guard let denial = Self.allCases.first(where: { message.hasPrefix($0.rawValue) }) else { return nil }
            self = denial
        }
    }

    package init(denial: Denial, _ reason: String) { self.init(.failedPrecondition, denial.rawValue + reason) }

    package var denial: Denial? { code == .failedPrecondition ? Denial(message: message) : nil }
}
