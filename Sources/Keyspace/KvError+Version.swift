extension KvError {
    /// For a node of an earlier release, which does not know the request.
    package static let watchNeedsUpgrade: KvError = KvError(
        .failedPrecondition, "a watch needs cluster version 4; upgrade every node, then run `flotilla upgrade finalize`"
    )

    /// For a feature that the controller has and the group lacks, as in a group that was just bootstrapped.
    package static let activationPending: KvError = KvError(
        .busy,
        "the group has not activated the controller's cluster version yet; retry, and start any member that is down")

    package static func needsFinalize(_ feature: ClusterFeature, active: ClusterVersion) -> KvError {
        needsFinalize(feature.name, version: feature.version, active: active)
    }

    /// Refuses a feature that is newer than the cluster.
    package static func needsFinalize(_ feature: String, version: ClusterVersion, active: ClusterVersion) -> KvError {
        KvError(
            .failedPrecondition,
            "\(feature) needs cluster version \(version), but version \(active) is active; upgrade every node, then "
                + "run `flotilla upgrade finalize`")
    }
}
