package import Keyspace

/// One entry of the list that `health`, `host list`, the dashboard and the metrics show.
package struct HealthProblem: Sendable, Equatable, Encodable {
    /// Most serious first.
    package enum Severity: String, Sendable, Encodable, CaseIterable {
        /// Requests fail, or data is in doubt.
        case critical
        /// The cluster has less redundancy than it should.
        case degraded
        /// The cluster is still healthy.
        case warning
    }

    /// A stable name for programs.
    package enum Kind: String, Sendable, Encodable, CaseIterable {
        case controllerUnavailable, noLeader, shardsUnserved, writesRefused, replicasDisagree
        case underReplicated, hostDown, replicaUnready, alarm, diskFull, controllerUnreachable, clockJump, backupFailing
        case singleVoter, emptyHostDown, directorySetAside, placementWaiting, backupPaused, diskFilling, certificate
        case twoVoters, upgradeUnfinished, shardTooLarge, backupTarget, backupLost, backupInconsistent, writesMayBeLost
        case backupLogLag, backupLogGap

        package var severity: Severity {
            switch self {
            case .controllerUnavailable, .noLeader, .shardsUnserved, .writesRefused, .replicasDisagree,
                .writesMayBeLost:
                .critical
            case .underReplicated, .hostDown, .replicaUnready, .alarm, .diskFull, .controllerUnreachable, .clockJump,
                .backupFailing, .backupLogLag:
                .degraded
            case .singleVoter, .emptyHostDown, .directorySetAside, .placementWaiting, .backupPaused, .diskFilling,
                .certificate, .twoVoters, .upgradeUnfinished, .shardTooLarge, .backupTarget, .backupLost,
                .backupInconsistent, .backupLogGap:
                .warning
            }
        }
    }

    /// Replicas supply parts of the texts.
    private static let textBytesMax: Int = 2_000

    package let kind: Kind
    package let severity: Severity
    package let groupId: GroupID?
    package let subject: String
    /// The cause.
    package let problem: String
    package let remedy: String
    /// The subject of the `hostDown` problem that explains this one.
    package var causedBy: String?

    init(_ kind: Kind, _ subject: String, _ problem: String, remedy: String, group: GroupID? = nil) {
        func bounded(_ text: String) -> String { String(decoding: text.utf8.prefix(Self.textBytesMax), as: UTF8.self) }
        (self.kind, severity, groupId) = (kind, kind.severity, group)
        (self.subject, self.problem, self.remedy) = (subject, bounded(problem), bounded(remedy))
    }
}
