internal import Dispatch
package import Keyspace
internal import Synchronization

#if canImport(Glibc)
    internal import Glibc
#else
    internal import Darwin
#endif

/// An endpoint's current certificates. New connections use the newest valid files; open ones are not affected.
///
/// The files are polled by content, which also follows the symlink swaps of mounted secrets.
package final class CertificateStore: Sendable {
    package struct Status: Sendable {
        /// The earliest expiry in the endpoint's own chain, in Unix seconds.
        package let certificateExpiry: Int
        /// The earliest expiry among the trusted CAs.
        package let caExpiry: Int
        package let isReloadFailing: Bool
    }

    private struct State {
        var loaded: LoadedCertificates
        var failure: TLSError?
        var nextExpiryWarning: Int = 0
        var hangup: (any DispatchSourceSignal)?
    }

    private static let pollInterval: DispatchTimeInterval = .seconds(1)
    private static let expiryWarningSeconds: Int = 3_600
    private static let queue: DispatchQueue = DispatchQueue(label: "certificates")

    let log: SecurityLog?
    private let files: CertificateFiles
    private let verifier: CertificateVerifier
    private let nodeAddress: Address?
    private let state: Mutex<State>

    /// - Parameter nodeAddress: if given, only a node certificate that is valid for this address is accepted.
    package init(
        _ files: CertificateFiles, verifier: CertificateVerifier, nodeAddress: Address? = nil, log: SecurityLog? = nil
    ) throws(TLSError) {
        let loaded: LoadedCertificates = try Self.load(LoadedCertificates.Source(files), verifier, nodeAddress)
        self.files = files
        self.verifier = verifier
        self.nodeAddress = nodeAddress
        self.log = log
        state = Mutex(State(loaded: loaded))
        poll()
    }

    var current: LoadedCertificates { state.withLock { $0.loaded } }

    /// Whether the certificate in use is valid for this host name.
    package func names(host: String) -> Bool { current.chain.first?.names(host: host) ?? false }

    package var status: Status {
        state.withLock { state in
            Status(
                certificateExpiry: state.loaded.chain.map(\.notAfter).min() ?? 0,
                caExpiry: state.loaded.authorities.summaries.map(\.notAfter).min() ?? 0,
                isReloadFailing: state.failure != nil)
        }
    }

    /// Why peers now refuse the certificate in use, which was valid when it was loaded.
    package var expiryProblem: String? { current.expiryProblem }

    /// What will become a problem: rejected files, or a certificate that expires soon.
    package var warning: String? {
        if let failure = state.withLock({ $0.failure }) { return "its TLS files were rejected: \(failure)" }
        return current.expiryWarnings(at: CertificateSummary.now).first
    }

    /// Takes over the process's SIGHUP, so it is for programs only.
    package func reloadOnHangup() {
        signal(SIGHUP, SIG_IGN)
        state.withLock { state in
            let source: any DispatchSourceSignal = DispatchSource.makeSignalSource(signal: SIGHUP, queue: Self.queue)
            source.setEventHandler { @Sendable [weak self] in self?.reload(isForced: true) }
            source.resume()
            state.hangup = source
        }
    }

    private static func load(
        _ source: LoadedCertificates.Source, _ verifier: CertificateVerifier, _ node: Address?
    ) throws(TLSError) -> LoadedCertificates {
        let loaded: LoadedCertificates = try LoadedCertificates(source, verifier: verifier)
        if let node { try loaded.validate(asNodeAt: node) }
        return loaded
    }

    private func poll() {
        warnOfExpiry()
        Self.queue.asyncAfter(deadline: .now() + Self.pollInterval) { [weak self] in
            self?.reload(isForced: false)
            self?.poll()
        }
    }

    private func reload(isForced: Bool) {
        do throws(TLSError) {
            let source: LoadedCertificates.Source = try LoadedCertificates.Source(files)
            let isOutdated = source != current.source || CertificateSummary.now >= current.authorities.nextChange
            guard isForced || isOutdated else { return state.withLock { $0.failure = nil } }
            let loaded: LoadedCertificates = try Self.load(source, verifier, nodeAddress)
            state.withLock { ($0.loaded, $0.failure, $0.nextExpiryWarning) = (loaded, nil, 0) }
            log?.info("reloaded the TLS certificates; trusted CAs: \(loaded.authorities.summaries.count)")
        } catch {
            let previous: TLSError? = state.withLock { exchange(&$0.failure, with: error) }
            if isForced || previous != error { log?.warning("keeping the previous TLS certificates: \(error)") }
        }
    }

    private func warnOfExpiry() {
        let now: Int = CertificateSummary.now
        guard let log, state.withLock({ now >= $0.nextExpiryWarning }) else { return }
        for warning in current.expiryWarnings(at: now) {
            log.warning(warning)
            state.withLock { $0.nextExpiryWarning = now + Self.expiryWarningSeconds }
        }
    }
}
