package import Engines
internal import FlotillaSharding

extension ServeOptions {
    /// Refuses an engine that the cluster's version lacks. Without a response from the controller, the cluster counts as new.
    package func checkEngine(_ engine: EngineName, controllers: [String]) async throws(EngineError) {
        guard !engine.isBuiltIn else { return }
        let link = ControllerLink(controllers, learned: [], security: outgoing)
        if await link.clusterID() != nil { try VersionGate.checkEngine(engine, active: link.reportedVersion.value) }
    }
}
