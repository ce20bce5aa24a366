package import FlotillaAuth
internal import FlotillaPipeline
internal import SwiftProtobuf
internal import Wire

/// The permission that an RPC needs. An RPC without a rule is not served.
package struct CallRule: Sendable {
    package let permission: Permission
    var auditsDenials: Bool = true
    /// How a shutdown waits for the call. It does not wait for long polls, backups or the calls of peers.
    var work: OpenWork.Kind?
    /// Describes a request for the audit log; `nil` if the RPC is not audited.
    var describe: (@Sendable ([UInt8]) -> String?)?
    /// Hosts make the requests whose description begins with this on their own, for placement and backups.
    var routinePrefix: String?

    private func routine(prefix: String = "") -> CallRule {
        var rule = self
        rule.routinePrefix = prefix
        return rule
    }

    private static let user: CallRule = CallRule(permission: .authenticated)
    private static let monitor: CallRule = CallRule(permission: .monitor, work: .request)
    private static let admin: CallRule = CallRule(permission: .admin)
    private static let node: CallRule = CallRule(permission: .node)

    private static func audited<Request: SwiftProtobuf.Message>(_: Request.Type) -> CallRule {
        CallRule(permission: .admin, work: .leaderWrite) { try? Request(serializedBytes: $0).jsonString() }
    }

    private static let auditedDocument: CallRule = CallRule(permission: .admin, work: .leaderWrite) {
        try? Flotilla_V1_HostsDocument(serializedBytes: $0).json
    }

    /// The standard gRPC services. Health is open like /readyz.
    static let health: CallRule = CallRule(permission: .anyone)
    static let reflection: CallRule = user

    /// By service and method, without the package `flotilla.v1`.
    package static let all: [String: CallRule] = [
        // The request pipeline checks each key.
        "Kv/Session": user,
        "Kv/Call": user,
        "Watch/Watch": user,
        // The destination authorizes each call inside.
        "Tunnel/Connect": user,

        "Auth/WhoAmI": user,
        "Auth/List": admin,
        "Auth/Change": CallRule(permission: .admin, work: .leaderWrite) {
            try? AuthChange(
                Flotilla_V1_AuthChangeRequest(serializedBytes: $0), password: nil, mask: SessionMask(high: 0, low: 0)
            ).description
        },
        "Auth/FetchPolicy": node,
        "Auth/PushPolicy": node,

        // Clients need the shard map for routing.
        "Controller/Query": user,
        "Controller/Cluster": user,
        "Controller/Join": audited(Flotilla_V1_JoinRequest.self),
        "Controller/Leave": audited(Flotilla_V1_LeaveRequest.self),
        "Controller/Move": audited(Flotilla_V1_MoveRequest.self),
        "Controller/GiveUp": audited(Flotilla_V1_GiveUpRequest.self),
        "Controller/Pin": audited(Flotilla_V1_PinRequest.self),
        "Controller/Unpin": audited(Flotilla_V1_UnpinRequest.self),
        "Controller/Weigh": audited(Flotilla_V1_WeighRequest.self),
        "Controller/SetMovePriority": audited(Flotilla_V1_SetMovePriorityRequest.self),
        "Controller/Hold": audited(Flotilla_V1_HoldRequest.self).routine(),
        "Controller/Release": audited(Flotilla_V1_ReleaseRequest.self).routine(),
        "Controller/SetNotifications": node,
        "Controller/ReportMove": node,
        "Controller/ReportGroup": node,

        // The response lists only the hot keys that the caller may read.
        "Status/Node": monitor,
        "Status/Members": monitor,
        "Status/GetCompaction": monitor,
        "Status/Compact": audited(Flotilla_V1_CompactionRequest.self).routine(),
        "Status/TransferLeader": audited(Flotilla_V1_TransferLeaderRequest.self).routine(),
        "Status/ChangeMembers": audited(Flotilla_V1_ChangeMembersRequest.self).routine(),

        "Upgrade/Prepare": audited(Flotilla_V1_VersionRequest.self),
        "Upgrade/Activate": audited(Flotilla_V1_VersionRequest.self),
        "Upgrade/RebuildMap": audited(Flotilla_V1_RebuildMapRequest.self),
        // `flotilla group check` compares these. Like a backup, they contain the password hashes.
        "Upgrade/ReadControllerState": admin,
        "Upgrade/ReadShardRecords": node,

        "Consistency/Check": audited(Flotilla_V1_CheckRequest.self),
        "Consistency/Checkpoint": node,
        "Consistency/Digest": node,
        "Consistency/Quarantine": node,
        "Consistency/HoldLog": node,

        "Hosts/List": monitor,
        "Hosts/Change": auditedDocument.routine(prefix: #"{"backup":"#),
        "Hosts/Initialize": auditedDocument,
        "Hosts/RunBackupTask": auditedDocument,
        "Hosts/Report": node,
        "Hosts/Identify": node,
        "Hosts/Claim": node,
        "Hosts/InspectBackup": node,
        "Hosts/ReplicaMetrics": node,
        "Hosts/ReplicaReadiness": node,

        "Log/Read": node,

        "Relay/Deliver": node,
        "Relay/CountSubscribers": node,
        "Relay/SyncNotifications": node,
        "Relay/ExchangeCache": node,

        // An admin may open only the export that a backup reads.
        "Peer/OpenExport": CallRule(permission: .admin) {
            guard case .copy? = (try? Flotilla_V1_OpenExportRequest(serializedBytes: $0))?.what else { return nil }
            return "backup"
        },
        "Peer/ReadExport": admin,
        "Peer/FinishExport": admin,
        "Peer/CloseExport": admin,
        "Peer/Cut": admin,
        "Peer/Raft": node,
        "Peer/TakeSnapshot": node,
        // During a backup or a check, clients take the refusal as proof that the node is alive.
        "Peer/Identify": CallRule(permission: .node, auditsDenials: false),
        "Peer/PrepareShard": node,
        "Peer/ShardChanges": node,
        "Peer/FreezeShard": node,
        "Peer/StageShard": node,
        "Peer/HandOver": node,
        "Peer/CollectShard": node,
    ]
}
