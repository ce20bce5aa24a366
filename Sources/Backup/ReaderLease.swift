internal import Dispatch
internal import Engines
internal import FlotillaPlacement
internal import FlotillaSystem
internal import FoundationEssentials
internal import Glibc
internal import Keyspace
internal import Synchronization

/// Keeps a schedule from deleting a backup while this process reads it. `BackupLeases` has the rules.
package final class ReaderLease: Sendable {
    private static let active: Mutex<[String: ReaderLease]> = Mutex([:])

    private let backup: BackupLocation
    private let staging: BackupStaging
    private let ownsStaging: Bool
    private let reader: String = UUID().uuidString.prefix(8).lowercased()
    private let ending: DispatchSemaphore = DispatchSemaphore(value: 0)
    private let renewing: DispatchGroup = DispatchGroup()

    /// Returns `nil` for a backup outside a cluster's directory, which no schedule deletes. The caller must call `end`.
    ///
    /// - Parameters:
    ///   - source: a path or an S3 URL.
    ///   - lingers: the lease is left to lapse after `end`, because another reader follows.
    package static func take(on source: String, staging: BackupStaging? = nil, lingers: Bool = false) throws
        -> ReaderLease?
    {
        guard let text = LocalArchive.isRemote(source) ? source : resolved(source),
            let backup = try? BackupLocation(text), BackupLayout.number(of: backup.name) != nil,
            (try? backup.parent())?.name.hasPrefix(BackupLayout.clusterPrefix) == true
        else { return nil }
        let lease = ReaderLease(backup, staging)
        let store = try backup.parent().store(lease.staging)
        try store.write(lease.file(0), [])
        lease.renewing.enter()
        do { try HostThread.detach(name: "backup lease") { lease.renewUntilEnd(lingers: lingers) } } catch {
            lease.renewing.leave()
            throw error
        }
        active.withLock { $0[lease.reader] = lease }
        return lease
    }

    /// For a restore, which must also work without write access to the target. It then prints a warning.
    package static func takeOrWarn(on source: String) -> ReaderLease? {
        do { return try take(on: source) } catch {
            let warning =
                "warning: cannot write a lease beside \(source) (\(error)), so a running schedule may delete it during "
                + "the restore; to prevent that, run `flotilla backup schedule pause` on its cluster"
            note(String(decoding: TerminalText.escape(Array(warning.utf8), keepsLines: false), as: UTF8.self))
            return nil
        }
    }

    private init(_ backup: BackupLocation, _ staging: BackupStaging?) {
        (self.backup, self.staging, ownsStaging) = (backup, staging ?? BackupStaging(), staging == nil)
    }

    /// Releases the lease. If the target stalls, the lease lapses instead. Every concurrent caller waits.
    package func end() {
        guard Self.active.withLock({ $0[reader] }) != nil else { return }
        ending.signal()
        _ = renewing.wait(timeout: .now() + .milliseconds(Int(BackupLeases.renewInterval)))
        Self.active.withLock { $0[reader] = nil }
        // The renewing thread may keep its reference until the process ends.
        if ownsStaging { staging.remove() }
    }

    /// For a signal handler that ends the process.
    package static func endAll() { for lease in active.withLock({ Array($0.values) }) { lease.end() } }

    private static func resolved(_ path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    private func file(_ renewal: UInt64) -> String {
        BackupLeases.fileName(backup: backup.name, reader: reader, renewal: renewal)
    }

    private func renewUntilEnd(lingers: Bool) {
        defer { renewing.leave() }
        guard let store = try? backup.parent().store(staging) else { return }
        var renewal: UInt64 = 0
        while ending.wait(timeout: .now() + .milliseconds(Int(BackupLeases.renewInterval))) == .timedOut {
            guard (try? store.write(file(renewal + 1), [])) != nil else { continue }
            renewal += 1
            // Two files stay, because a listing may miss both the one that is added and the one that is deleted.
            if renewal >= 2 { try? store.delete(file: file(renewal - 2)) }
        }
        guard !lingers else { return }
        for number in (max(renewal, 1) - 1)...renewal { try? store.delete(file: file(number)) }
    }
}
