internal import Engines
package import FlotillaPlacement
internal import FoundationEssentials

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

    /// Whether a replica directory belongs to a host that no longer runs it. That host need not be stopped.
    package static func hasSetAside(_ replicaPath: String) -> Bool {
        guard let contents = try? HostDirectory.read("\(replicaPath)/../.."), let registry = contents.registry else {
            return false
        }
        let name = URL(filePath: replicaPath).resolvingSymlinksInPath().lastPathComponent
        return !registry.replicas(on: contents.id).contains { $0.name == name && $0.state.runs }
    }

    package func path(of replica: ManagedReplica) -> String { "\(path)/replicas/\(replica.name)" }
}
