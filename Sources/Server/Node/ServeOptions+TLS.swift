package import Client
internal import FlotillaTLS

extension ServeOptions {
    package var requiresTLS: Bool { tls?.mode == .require }

    /// For every connection that the node opens.
    var outgoing: OutgoingSecurity { OutgoingSecurity(tls?.mode == .allow ? nil : tls?.certificates, log: securityLog) }

    package var clientSecurity: ClientSecurity { ClientSecurity(outgoing) }
}
