groups:
  - name: flotilla
    rules:
      - alert: FlotillaCritical
        # Every host reports the whole cluster. The median ignores a host that is cut off.
        expr: quantile by (job, kind) (0.5, flotilla_health_problems{severity="critical"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has a critical problem: {{ $labels.kind }}"
          description: flotilla health prints the remedy.
      - alert: FlotillaDegraded
        expr: quantile by (job, kind) (0.5, flotilla_health_problems{severity="degraded"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The cluster is degraded: {{ $labels.kind }}"
          description: flotilla health prints the remedy.
      - alert: FlotillaNodeDown
        expr: up{job="flotilla"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          description: Restart or replace the node.
      - alert: FlotillaReplicaDown
        expr: flotilla_replica_up == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets no response from {{ $labels.replica }}"
          description: flotilla host list shows the cause.
      - alert: FlotillaPlacementWaits
        expr: max by (job) (flotilla_placement_waiting) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Replica placement cannot proceed
          description: flotilla host list shows the reason.
      - alert: FlotillaNoLeader
        expr: flotilla_server_has_leader == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader"
          description: Run flotilla health, and bring back a majority of the group.
      - alert: FlotillaPeerUnreachable
        expr: flotilla_network_peer_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach member {{ $labels.To }}"
          description: Check that member, DNS and the firewall.
      - alert: FlotillaControllerUnreachable
        expr: flotilla_controller_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach the controller"
          description: New clients and migrations wait. Run flotilla controller status.
      - alert: FlotillaFollowerLags
        expr: flotilla_server_peer_lag_entries > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is far ahead of member {{ $labels.To }}"
          description: Check that member's disk, and restart no other member.
      - alert: FlotillaFrequentElections
        expr: increase(flotilla_server_leader_changes_seen_total[15m]) > 6
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sees frequent leader changes"
          description: Check disk and network latency, or raise election-timeout.
      - alert: FlotillaSlowFsync
        expr: histogram_quantile(0.99, rate(flotilla_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a slow disk"
          description: Move other work off the disk, or replace it.
      - alert: FlotillaDiskFilling
        expr: flotilla_disk_free_bytes / flotilla_disk_capacity_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 15% free disk space"
          description: Grow the disk or add a group.
      - alert: FlotillaDiskFull
        expr: flotilla_disk_is_short == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes"
          description: Free disk space.
      - alert: FlotillaAlarm
        expr: flotilla_server_alarm == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has raised {{ $labels.kind }}"
          description: flotilla health prints the remedy.
      - alert: FlotillaReplicasDiffer
        expr: increase(flotilla_consistency_mismatches_total[1h]) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found a damaged replica"
          description: Run flotilla group check, and check that replica's disk.
      - alert: FlotillaMigrationSlow
        # A retry passes through earlier steps, which must not restart the hour.
        expr: max_over_time(flotilla_move_step[5m]) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been in one migration step for an hour"
          description: Run flotilla controller moves.
      - alert: FlotillaBackupOverdue
        # Every host reports the schedule, and a disconnected one has an outdated copy.
        expr: min by (job) (flotilla_backup_age_seconds - flotilla_backup_age_limit_seconds) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The scheduled backup is overdue
          description: flotilla backup schedule shows whether backups fail or are paused.
      - alert: FlotillaBackupFailing
        expr: min by (job) (flotilla_backup_failures and flotilla_backup_paused == 0) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Scheduled backups are failing
          description: flotilla backup schedule prints the cause.
      - alert: FlotillaArchivedLogBehind
        expr: min by (job) (flotilla_backup_log_lag_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The archived log is behind the writes
          description: flotilla health prints the cause.
      - alert: FlotillaCertificateExpires
        expr: flotilla_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a certificate that expires within 14 days"
          description: Replace the files. The node reloads them.
      - alert: FlotillaCAExpires
        expr: flotilla_tls_ca_expiry_timestamp_seconds - time() < 60 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} trusts a CA that expires within 60 days"
          description: Rotate the CA.
      - alert: FlotillaCertificateRejected
        expr: flotilla_tls_reload_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejected its new certificate files"
          description: The log names the cause. Fix it before the next restart.
