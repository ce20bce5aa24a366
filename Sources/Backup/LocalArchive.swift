internal import Engines
internal import FlotillaInspect
internal import FlotillaPlacement
internal import FlotillaSystem
package import FlotillaTransfer
internal import FoundationEssentials
internal import Keyspace

/// A path to read from. A schedule's target stands for its newest backup. An archive in S3 is downloaded, and deleted
/// with this object, and so is the result of a replay.
package final class LocalArchive {
    package let path: String
    /// The URL of a download.
    package let origin: String?
    /// What the user should know about a replay.
    package private(set) var notes: [String] = []
    private let store: (any BackupStore)?
    private var staging: BackupStaging?

    /// Replays the archived log at a location.
    ///
    /// - Parameter takesLease: `false` for the inspector, which changes nothing.
    package init(
        _ text: String, at point: RestorePoint, in staging: BackupStaging = BackupStaging(), takesLease: Bool,
        heartbeat: @escaping () -> Void = {}
    ) throws(BackupError) {
        (origin, store, self.staging) = ("\(text) at \(point.argument)", nil, staging)
        let (output, notes): (String, [String])
        do {
            let log = try ArchivedLog.open(text, staging, heartbeat: heartbeat)
            output = try staging.directory("replayed")
            notes = try log.replay(to: point, into: output, takesLease: takesLease)
        } catch { throw BackupError((error as? KvError)?.message ?? "\(error)") }
        (path, self.notes) = (output, notes)
    }

    /// - Parameters:
    ///   - acceptsTarget: `false` for a restore. Its user must choose, because this machine may not see the newest backup.
    ///   - heartbeat: is called often during a download.
    package init(_ text: String, acceptsTarget: Bool = true, heartbeat: @escaping () -> Void = {}) throws(BackupError) {
        func newest(at location: BackupLocation) throws -> BackupLocation? {
            let found = try location.store(BackupStaging()).list(readsReceipts: false).map(\.location)
            if !acceptsTarget, let choices = BackupLayout.choices(among: found, except: location) {
                throw BackupError("\(location) is a target, not a backup; name one of these: \(choices)")
            }
            return try BackupLayout.choose(from: found)
        }
        let store: any BackupStore
        do {
            guard Self.isRemote(text) else {
                let location =
                    Self.isTarget(text) ? try? BackupLocation(URL(fileURLWithPath: text).standardized.path) : nil
                (path, origin, self.store) = (try location.flatMap(newest)?.description ?? text, nil, nil)
                return
            }
            let location = try BackupLocation(text)
            store = try (newest(at: location) ?? location).store(BackupStaging(), heartbeat: heartbeat)
        } catch { throw BackupError((error as? KvError)?.message ?? "\(error)") }
        do { path = try store.download() } catch { throw BackupError(store.describe("\(error)")) }
        (origin, self.store) = (store.location.description, store)
    }

    package static func isRemote(_ text: String) -> Bool { text.hasPrefix(BackupLocation.scheme) }

    /// Whether the text names a schedule's target, or a cluster's directory in one.
    package static func isTarget(_ path: String) -> Bool {
        directoryEntries(path)?.contains {
            $0.hasPrefix(BackupLayout.clusterPrefix) || $0.hasSuffix(BackupLayout.markerSuffix)
        }
            == true
    }

    /// Names the URL in place of the downloaded copy.
    package func describe(_ message: String) -> String {
        store?.describe(message) ?? origin.map { message.replacing(path, with: $0) } ?? message
    }
}
