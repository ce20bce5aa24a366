extension KvError {
    /// For a node of an earlier release, which does not know the request.
    package static let watchNeedsUpgrade: KvError = KvError(
        .failedPrecondition, "a watch needs cluster version 4; upgrade every node, then run `flotilla upgrade finalize`"
    )

    /// Refuses a feature that is newer than the cluster.
    package static func needsFinalize(_ feature: String, version: ClusterVersion, active: ClusterVersion) -> KvError {
        KvError(
            .failedPrecondition,
            "\(feature) needs cluster version \(version), but version \(active) is active; upgrade every node, then "
                + "run `flotilla upgrade finalize`")
    }
}
