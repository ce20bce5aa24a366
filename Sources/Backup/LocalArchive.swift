internal import Engines
internal import FlotillaCommandSupport
internal import FlotillaInspect
internal import FlotillaPlacement
internal import Keyspace

/// A path to read from. An archive in S3 is downloaded, and deleted with this object.
package final class LocalArchive {
    package let path: String
    /// The URL of a download.
    package let origin: String?
    private let store: (any BackupStore)?

    /// - Parameter heartbeat: is called often during a download.
    package init(_ text: String, heartbeat: @escaping () -> Void = {}) throws(BackupError) {
        guard Self.isRemote(text) else {
            (path, origin, store) = (text, nil, nil)
            return
        }
        let store: any BackupStore
        do { store = try BackupLocation(text).store(BackupStaging(), heartbeat: heartbeat) } catch {
            throw BackupError((error as? KvError)?.message ?? "\(error)")
        }
        do { _ = try store.openArchive(groups: nil) } catch {
            // The reader reports damage itself.
            guard (error as? EngineError)?.archiveDamage != nil else { throw BackupError(store.describe("\(error)")) }
        }
        (path, origin, self.store) = (store.localPath, store.location.description, store)
    }

    package static func isRemote(_ text: String) -> Bool { text.hasPrefix(BackupLocation.scheme) }

    /// The `transform` of an argument that is a path or an S3 URL.
    @Sendable package static func argument(_ text: String) throws -> String {
        try isRemote(text) ? ArgumentText.plain(text) : ArgumentText.path(text)
    }

    /// Names the URL in place of the downloaded copy.
    package func describe(_ message: String) -> String { store?.describe(message) ?? message }
}
