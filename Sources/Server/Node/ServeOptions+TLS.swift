internal import Client
internal import FlotillaTLS

extension ServeOptions {
    package var requiresTLS: Bool { tls?.mode == .require }

    /// For every connection that the node opens.
    var outgoing: OutgoingSecurity { OutgoingSecurity(tls?.mode == .allow ? nil : tls?.certificates, log: securityLog) }

    var clientSecurity: ClientSecurity { ClientSecurity(outgoing) }
}
