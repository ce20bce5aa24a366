internal import Engines
package import FlotillaPlacement

/// A host's directory, for offline commands. The host cannot start while this object exists.
package final class StoppedHost {
    package let id: HostID
    package let registry: HostRegistry
    private let path: String
    private let lock: DirectoryLock

    package init(_ path: String) throws {
        guard fileExists("\(path)/HOST") else {
            throw EngineError.mismatch("\(path) has no HOST file; give the --data-dir of `flotilla start`")
        }
        lock = try DirectoryLock.making(path)
        guard let contents = try HostDirectory.read(path), let registry = contents.registry else {
            throw EngineError.mismatch("\(path) has never been part of a cluster; give another host's directory")
        }
        (id, self.registry, self.path) = (contents.id, registry, path)
    }

    package func path(of replica: ManagedReplica) -> String { "\(path)/replicas/\(replica.name)" }
}
