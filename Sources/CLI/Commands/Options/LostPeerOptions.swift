import ArgumentParser
import Client
import FlotillaHost
import FlotillaOpenSSL
internal import FlotillaSystem
import FlotillaTLS
import FlotillaTransfer

/// Lets a forced recovery check that the peers which it would exclude do not run. Otherwise they would be rebuilt from
/// a copy that may lack their writes.
struct LostPeerOptions: ParsableArguments {
    private static let timeout: Duration = .seconds(3)

    @Flag(help: "Treat an address as lost although a server responds there that cannot be identified.")
    var ignoreUnidentified: Bool = false
    @OptionGroup(title: "Security") var tls: ServerTLSOptions

    /// Prints an objection for each address that may still serve the cluster. Returns whether there is none.
    func confirmLoss<Identity: Sendable>(
        of addresses: [String], probe: @escaping @Sendable (StatusClient, String, Duration) async -> Presence<Identity>,
        isServing: (Identity) -> Bool
    ) async throws -> Bool {
        let security = try tls.files.map {
            try ClientSecurity(
                caFile: $0.ca, certificateFile: $0.own?.certificate, keyFile: $0.own?.key, verifier: .openSSL)
        }
        let client = StatusClient(security: security ?? .plaintext)
        let found = await addresses.concurrentMap { ($0, await probe(client, $0, Self.timeout)) }
        let objections = found.compactMap { address, presence -> String? in
            switch presence {
            case .identified(let identity) where isServing(identity):
                "\(address) is not lost: it still serves this cluster, and may have newer writes; restart without "
                    + "a recovery, or stop \(address) first"
            case .unidentified(let reason) where !ignoreUnidentified:
                "\(address) responds, but cannot be identified (\(reason)); give the node's --certs-dir or stop it; "
                    + "if it belongs to another cluster, add --ignore-unidentified"
            default: nil
            }
        }
        for text in objections.sorted() { note(TerminalText.line("flotilla: \(text)")) }
        return objections.isEmpty
    }
}
