package import Engines
internal import FlotillaSharding

extension ServeOptions {
    /// Refuses an engine that the cluster's version lacks, before any file names it. If the controller does not respond,
    /// each new replica checks again before it joins.
    package func checkEngine(_ engine: EngineName, controllers: [String]) async throws(EngineError) {
        guard !engine.isBuiltIn else { return }
        let link = ControllerLink(controllers, learned: [], security: outgoing)
        if await link.clusterID() != nil { try VersionGate.checkEngine(engine, active: link.reportedVersion.value) }
    }
}
