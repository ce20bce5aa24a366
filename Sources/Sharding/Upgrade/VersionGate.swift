package import Engines
package import Keyspace

/// The checks that keep data of a cluster version away from nodes and groups that lack it.
package enum VersionGate {
    /// Refuses a feature until its version is active.
    package static func checkFeature(_ feature: ClusterFeature, active: ClusterVersion) throws(KvError) {
        try checkFeature(feature.name, needs: feature.version, active: active)
    }

    /// Refuses a command, option or operation until `required` is active.
    package static func checkFeature(
        _ feature: String, needs required: ClusterVersion, active: ClusterVersion
    ) throws(KvError) {
        if active < required { throw .needsFinalize(feature, version: required, active: active) }
    }

    /// Earlier builds cannot read a directory or a backup that names an engine from another package.
    package static func checkEngine(_ engine: EngineName, active: ClusterVersion) throws(EngineError) {
        guard !engine.isBuiltIn, active < .v5 else { return }
        throw .mismatch(
            "the engine \(engine) needs cluster version \(ClusterVersion.v5), but the data has version \(active); "
                + "use a built-in engine until `flotilla upgrade finalize` has run")
    }

    /// Refuses a new member, a new group or the receiver of a snapshot if its build is too old.
    package static func checkBuild(
        of subject: String, supports newest: ClusterVersion, needs required: ClusterVersion
    ) throws(KvError) {
        guard newest < required else { return }
        throw KvError(
            .failedPrecondition,
            "\(subject) supports cluster versions up to \(newest), but version \(required) is required; upgrade it")
    }

    /// Refuses to copy or freeze a shard for a group whose active version is older than the source's.
    ///
    /// A frozen shard passes: its rows have not changed since it last passed, and a refusal would keep it unavailable.
    package static func checkMigration(
        of record: ShardRecord?, source: ClusterVersion, to gid: GroupID, target: ClusterVersion
    ) throws(KvError) {
        if case .frozen? = record?.state { return }
        try checkFeature("receiving this shard in group \(gid)", needs: source, active: target)
    }
}

extension EngineName {
    package var isBuiltIn: Bool { EngineKind(rawValue: rawValue) != nil }
}
