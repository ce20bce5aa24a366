extension KvError {
    /// Refuses a feature that is newer than the cluster.
    package static func needsFinalize(_ feature: String, version: ClusterVersion, active: ClusterVersion) -> KvError {
        KvError(
            .failedPrecondition,
            "\(feature) needs cluster version \(version), but version \(active) is active; upgrade every node, then "
                + "run `flotilla upgrade finalize`")
    }
}
