internal import FlotillaTelemetry
package import Keyspace

/// A node's status as Prometheus reads it. Names are etcd's where the meaning is the same, with `flotilla` for `etcd`
/// (https://etcd.io/docs/v3.6/metrics/). Pure.
package enum MetricsPage {
    package static func text(
        _ status: NodeStatus, process: ProcessUsage, memory: MemoryUsage = MemoryUsage(held: 0, budget: 0)
    ) -> String {
        var page = MetricsText()
        page.gauge(
            "flotilla_server_version", "Always 1; the labels identify the build and node.", UInt64(1),
            [
                ("server_version", status.version), ("engine", status.engine), ("group", "\(status.gid)"),
                ("node", "\(status.id)"),
            ])
        page.gauge(
            "flotilla_server_has_leader", "Whether the node knows a leader.", status.leaderID != nil ? 1 : UInt64(0))
        page.gauge(
            "flotilla_server_is_leader", "Whether the node leads its group.", status.role == .leader ? 1 : UInt64(0))
        page.gauge(
            "flotilla_server_is_learner", "Whether the node is a learner.", status.role == .learner ? 1 : UInt64(0))
        page.counter(
            "flotilla_server_leader_changes_seen_total", "Leader changes observed.", status.leaderChanges)
        page.gauge("flotilla_server_term", "The Raft term.", status.term)
        // Indexes of the log: the group's counts, not this process's, hence gauges as in etcd.
        page.gauge("flotilla_server_proposals_committed_total", "Log entries committed.", status.commitIndex)
        page.gauge("flotilla_server_proposals_applied_total", "Log entries applied.", status.lastApplied)
        page.gauge(
            "flotilla_server_proposals_pending", "Pending proposals.", status.proposalsPending)
        page.counter(
            "flotilla_server_proposals_failed_total", "Writes that returned an error.",
            status.proposalsFailed)
        page.counter("flotilla_server_snapshots_sent_total", "Snapshots sent to other members.", status.snapshotsSent)
        page.counter(
            "flotilla_server_snapshots_installed_total", "Snapshots installed from a leader.", status.snapshotsInstalled
        )
        page.gauge(
            "flotilla_server_clock_ahead_seconds",
            "How far the system clock has jumped ahead of the node's smoothed clock.",
            Double(status.clockAhead) / 1000)
        page.gauge("flotilla_server_config", "Latest shard map number known to the node.", status.config)
        page.histogram(
            "flotilla_disk_wal_fsync_duration_seconds", "Time to write and sync a batch of log entries.",
            status.fsync)
        page.gauge("flotilla_db_total_size_in_bytes", "Size of the engine's files.", status.storageBytes)
        page.gauge(
            "flotilla_db_total_size_in_use_in_bytes", "Size of the engine's files, excluding free pages.",
            status.storageBytes - min(status.storageBytes, status.reusableBytes))
        page.gauge(
            "flotilla_disk_capacity_bytes", "Capacity of the data directory's file system.", status.storageCapacity)
        page.gauge("flotilla_disk_free_bytes", "Free space on the data directory's file system.", status.storageFree)
        page.gauge(
            "flotilla_disk_is_short", "Whether writes are refused because disk space is low.",
            status.isShortOfSpace ? 1 : UInt64(0))
        for row in status.operations {
            page.histogram(
                "flotilla_operation_duration_seconds", "Latency of successful client requests.",
                row.latency, [("operation", row.name)])
        }
        for row in status.operations {
            page.counter(
                "flotilla_operation_errors_total", "Failed client requests.", row.errors,
                [("operation", row.name)])
        }
        for peer in status.peers {
            page.histogram(
                "flotilla_network_peer_round_trip_time_seconds", "Round-trip time to another member.",
                peer.roundTrips, [("To", "\(peer.id)")])
        }
        for peer in status.peers {
            page.gauge(
                "flotilla_network_peer_up", "Whether another member responds.", peer.isUp ? 1 : UInt64(0),
                [("To", "\(peer.id)")])
        }
        for member in status.members where status.role == .leader && member.id != status.id {
            page.gauge(
                "flotilla_server_peer_lag_entries", "Log entries by which a member lags the leader.",
                status.lastIndex - min(status.lastIndex, member.matchIndex), [("To", "\(member.id)")])
        }
        if let versions = status.versions { self.versions(versions, &page) }
        for kind in NodeStatus.Alarm.Kind.known {
            page.gauge(
                "flotilla_server_alarm", "Whether the alarm is raised.",
                status.alarms.contains { $0.kind == kind } ? 1 : UInt64(0), [("kind", kind.rawValue)])
        }
        if status.gid != .controller {
            page.gauge(
                "flotilla_controller_up", "Whether this group node reaches the controller.",
                status.isControllerUnreachable ? 0 : UInt64(1))
            moves(status, &page)
            consistency(status.consistency, &page)
        }
        if let redis = status.redis { self.redis(redis, &page) }
        shards(status.shards, &page)
        self.process(process, startedAt: status.startedAt, memory, &page)
        return page.text
    }

    static func process(_ process: ProcessUsage, startedAt: UInt64, _ memory: MemoryUsage, _ page: inout MetricsText) {
        page.gauge("process_start_time_seconds", "Process start time in Unix seconds.", Double(startedAt) / 1000)
        page.gauge("process_resident_memory_bytes", "Resident memory.", process.residentBytes)
        page.gauge(
            "flotilla_memory_held_bytes", "Memory held by requests and responses.",
            UInt64(memory.held))
        page.gauge("flotilla_memory_budget_bytes", "Memory limit for requests and responses.", UInt64(memory.budget))
        page.gauge("process_open_fds", "Open file descriptors.", process.openDescriptors)
        page.gauge("process_max_fds", "File descriptor limit.", process.descriptorsMax)
        page.counter("process_cpu_seconds_total", "User and system CPU time.", process.cpuSeconds)
    }

    private static func versions(_ versions: NodeStatus.Versions, _ page: inout MetricsText) {
        page.gauge(
            "flotilla_build_info", "Always 1; the label names the build.", UInt64(1), [("build", versions.build)])
        page.gauge("flotilla_cluster_version", "The active cluster version.", UInt64(versions.active.rawValue))
        page.gauge(
            "flotilla_cluster_version_supported", "The newest cluster version that this build supports.",
            UInt64(versions.supported.upperBound.rawValue))
        page.gauge(
            "flotilla_upgrade_finalization_pending", "Whether the build supports a newer version than the active one.",
            versions.isFinalizationPending ? 1 : UInt64(0))
    }

    private static func consistency(_ counts: NodeStatus.Consistency, _ page: inout MetricsText) {
        page.counter("flotilla_consistency_checks_total", "Consistency checks run by this node.", counts.checks)
        page.counter(
            "flotilla_consistency_mismatches_total", "Differences between replicas found by this node.",
            counts.mismatches)
        page.counter("flotilla_consistency_repairs_total", "Damaged copies replaced on this node.", counts.repairs)
    }

    static func redis(_ usage: NodeStatus.Redis, _ page: inout MetricsText) {
        page.gauge("flotilla_redis_connections", "Open Redis connections.", usage.connections)
        page.counter("flotilla_redis_commands_total", "Redis commands received.", usage.commands)
        page.counter(
            "flotilla_redis_redirects_total", "Redis commands redirected to another node.", usage.redirects)
        page.counter(
            "flotilla_redis_slow_commands_total", "Redis commands above the SLOWLOG threshold.", usage.slow)
        for (name, latency) in usage.latencies.sorted(by: { $0.key < $1.key }) {
            page.histogram(
                "flotilla_redis_command_duration_seconds", "Latency of Redis commands.",
                latency, [("command", name)])
        }
    }

    private static func moves(_ status: NodeStatus, _ page: inout MetricsText) {
        page.histogram(
            "flotilla_move_outage_seconds", "Time that a shard was unavailable while migrating to this group.",
            status.outages)
        page.gauge(
            "flotilla_moves_under_way", "Incoming migrations, reported by the leader.",
            UInt64(status.arrivals.count))
        for transfer in status.transfers {
            page.gauge(
                "flotilla_move_copied_bytes", "Bytes received of a shard's initial copy.", transfer.copiedBytes,
                [("shard", "\(transfer.shard)"), ("epoch", "\(transfer.epoch)")])
        }
        for transfer in status.transfers {
            page.gauge(
                "flotilla_move_size_bytes", "Total size of the initial copy; 0 until known.", transfer.totalBytes,
                [("shard", "\(transfer.shard)"), ("epoch", "\(transfer.epoch)")])
        }
        for move in status.arrivals {
            page.gauge(
                "flotilla_move_step", "1 for a migration's current step.", UInt64(1),
                [("shard", "\(move.shard)"), ("from", "\(move.from)"), ("step", "\(move.step)")])
        }
        for move in status.arrivals {
            page.gauge(
                "flotilla_move_behind_bytes", "Bytes changed at the source and not yet copied.", move.behindBytes,
                [("shard", "\(move.shard)"), ("from", "\(move.from)")])
        }
    }

    private static func shards(_ shards: [ShardStatus], _ page: inout MetricsText) {
        func each(_ body: (ShardStatus, MetricsText.Labels) -> Void) {
            for shard in shards { body(shard, [("shard", "\(shard.shard)")]) }
        }
        each { page.gauge("flotilla_shard_keys", "Keys, estimated in a large shard.", $0.keys, $1) }
        each {
            page.gauge(
                "flotilla_shard_keys_estimated", "1 if the key count is an estimate.", UInt64($0.keysEstimated ? 1 : 0),
                $1)
        }
        each {
            page.gauge("flotilla_shard_bytes", "Bytes of keys and values, as the engine estimates them.", $0.bytes, $1)
        }
        each { page.counter("flotilla_shard_reads_total", "Gets and scans served.", $0.reads, $1) }
        each { page.counter("flotilla_shard_writes_total", "Writes served.", $0.writes, $1) }
        for shard in shards {
            page.gauge(
                "flotilla_shard_state", "1 for the shard's state on this node.", UInt64(1),
                [("shard", "\(shard.shard)"), ("state", shard.state.rawValue)])
        }
    }
}
