internal import Bytes
package import Engines
internal import FlotillaListeners
internal import FlotillaSharding
internal import Glibc
internal import Keyspace

/// The checks that precede a start. `--check-config` runs them as a dry run, also beside the running server.
extension ServeOptions {
    /// Checks a node's settings against its ports, directory and cluster. It changes nothing.
    package func checkStart(isDryRun: Bool) async throws {
        let identity = try NodeDirectory.identity(at: directory)
        try NodeDirectory.check(directory, engine: engine, role: role, groupId: gid, nodeId: id)
        // A second start on a directory in use is told of its lock, not of its ports.
        if identity == nil || isDryRun { try checkPortsAndDirectory(isDryRun: isDryRun) }
        if identity == nil { try await checkEngine(engine, controllers: isController ? cluster : controllers) }
        // A real start keeps the connection to the controller.
        if isDryRun, !isController { _ = try await checkCluster(controllerLink) }
    }

    /// - Parameter isDryRun: accepts the ports of the process that now runs on the directory.
    package func checkPortsAndDirectory(isDryRun: Bool) throws {
        try checkIsWritable()
        for address in try addressesToListenOn() {
            do { try address.checkIsFree() } catch {
                guard isDryRun, error.isPortInUse, RunningServer.mayListen(on: address.port, in: directory) else {
                    throw error
                }
            }
        }
    }

    /// Checks the directory, or the nearest existing one above it.
    private func checkIsWritable() throws(ServeError) {
        var existing = Substring(directory)
        while !existing.isEmpty, !fileExists(String(existing)) {
            existing = existing.lastIndex(of: "/").map { existing[..<$0] } ?? ""
        }
        let path = existing.isEmpty ? (directory.hasPrefix("/") ? "/" : ".") : String(existing)
        guard access(path + "/.", W_OK | X_OK) != 0 else { return }
        let reason = String(cString: strerror(errno))
        throw ServeError("cannot write to \(path): \(reason); correct its permissions, or choose another directory")
    }

    var controllerLink: ControllerLink {
        ControllerLink(controllers, learned: ControllerContact.storedMembers(in: directory), security: outgoing)
    }

    /// Refuses the controller of another cluster. Returns its shard map if it responds.
    func checkCluster(_ link: ControllerLink) async throws -> ShardMap? {
        guard let own = try NodeDirectory.identity(at: directory)?.clusterId, let theirs = await link.clusterIDNow()
        else { return nil }
        guard theirs.hexadecimal != own else {
            return await link.mapNow().flatMap { $0.clusterID == theirs ? $0 : nil }
        }
        throw EngineError.mismatch(
            """
            \(directory) belongs to cluster \(own), but the controllers at \(controllers.joined(separator: ", ")) \
            belong to cluster \(theirs.hexadecimal); correct --controllers, or choose another directory
            """)
    }

    /// Refuses an engine that the cluster's version lacks, before any file names it. If the controller does not respond,
    /// each new replica checks again before it joins.
    package func checkEngine(_ engine: EngineName, controllers: [String]) async throws(EngineError) {
        guard !engine.isBuiltIn else { return }
        let link = ControllerLink(controllers, learned: [], security: outgoing)
        if await link.clusterID() != nil { try VersionGate.checkEngine(engine, active: link.reportedVersion.value) }
    }
}
