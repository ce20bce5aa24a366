"""Which checks `scripts/test` and CI run, and with which timers."""

import timings

# `scripts/test` runs the checks that are recorded with at most this much wall time and CPU time.
QUICK = timings.Timing(seconds=10, cpu=2)

# Only `scripts/test --full` runs these.
FULL_ONLY = {
    # Long.
    "a_measured_move_loses_no_operation",
    "bulk_commands_on_large_elements_complete_without_an_election",
    "deployment_guide_runs_on_three_hosts",
    "deployment_guide_supports_security_and_dashboard_pages",
    "every_missing_or_truncated_file_gives_all_data_or_a_clear_error",
    "full_disk_is_freed_by_concurrent_prefix_deletes_of_long_keys",
    "lost_group_of_managed_hosts_is_reloaded_from_a_backup",
    "package_tarball_runs_without_swift_or_engine_libraries",
    "sidekiq_finishes_every_job_after_an_import_from_redis",
    "sidekiq_keeps_every_job_through_a_crash_and_a_migration",
    "whatever_is_lost_in_a_move_it_ends_with_one_owner_and_all_writes",
    # In a browser. The standard run keeps a_browser_shows_keys_and_never_runs_them.
    "a_browser_is_told_when_nothing_can_be_reached",
    "a_browser_moves_a_shard_by_clicking",
    "a_browser_sees_a_leader_die_and_another_take_over",
    "auth_browser_logs_in_once",
    "every_page_has_its_pictures_of_a_real_cluster",
    "the_pages_pass_their_own_checks",
    "tls_browser_connects_to_the_local_dashboard",
    # Debian has no grpcurl.
    "grpcurl_calls_and_keeps_a_session",
}
# Expensive. Other checks migrate, back up and read data on each engine.
FIRST_ENGINE = {
    "a_backup_goes_into_a_live_cluster_under_a_prefix",
    "a_dashboard_shows_how_far_a_move_has_come",
    "database_that_fills_a_disk_moves_to_a_larger_host_and_to_proxy_mode",
    "export_and_dump_import_exactly",
}
# A mixed cluster would not exercise every engine in the role that matters. A single replica would be on RocksDB.
EVERY_ENGINE = {
    "a_directory_of_another_engine_is_refused_unchanged",
    "a_follower_that_is_far_behind_gets_a_snapshot",
    "a_member_that_missed_moves_catches_up",
    "a_stopped_node_is_inspected_saved_and_verified",
    "appends_survive_kill_of_all_nodes_three_times",
    "collections_survive_migration_backup_and_export",
    "fencing_outlasts_restarts_after_give_up",
    "killing_the_target_between_staging_and_activation_finishes_the_move",
    "moving_every_shard_there_and_back_loses_nothing",
    "one_survivor_goes_on_for_a_group_that_lost_its_quorum",
}
# These modules and checks have concurrent clients. Their nodes spread them over four event loops.
FOUR_LOOPS = {
    "forwarding_checks",
    "notification_checks",
    "overload_checks",
    "redis_batching_checks",
    "redis_blocking_checks",
    "redis_delivery_checks",
    "redis_failover_checks",
    "redis_mode_checks",
    "redis_pipeline_checks",
    "redis_pubsub_checks",
    "redis_script_checks",
    "scan_checks",
    "watch_checks",
    "a_node_stops_cleanly_under_load",
    "nodes_with_several_event_loops_lose_nothing",
    "tls_rotation_migration_and_leader_kill_lose_nothing",
}
# These modules and checks test elections, failover or overload, or follow the manual. They keep the product's timers.
DEFAULT_TIMERS = {
    "costly_requests",
    "demo_checks",
    "deployment_checks",
    "docs_checks",
    "expiry_checks",
    "loss_checks",
    "overload_checks",
    "scan_checks",
    "a_backup_goes_on_when_a_leader_dies",
    "a_group_without_quorum_refuses_and_recovers",
    "a_leader_that_hangs_while_it_sends_a_snapshot_is_replaced",
    "a_leader_whose_disk_alone_stalls_hands_over",
    "a_move_converges_under_writers_at_full_rate",
    "a_node_answers_for_all_and_a_numbered_write_happens_once",
    "a_paused_leader_never_answers_an_old_value",
    "a_removal_that_would_leave_no_quorum_is_refused",
    "a_source_whose_leader_hangs_does_not_hold_a_move_up",
    "a_stall_of_all_disks_is_waited_out",
    "forwarding_flag_executes_writes_once_through_failover_and_migration",
    "health_reports_lagging_and_frozen_nodes_and_a_lost_controller",
    "killing_the_leader_under_writers_loses_and_doubles_nothing",
    "kills_and_moves_at_random_lose_and_double_nothing",
    "large_values_depose_no_leader",
    "managed_hosts_rebuild_damaged_directories_and_refuse_copies",
    "pipelined_proxy_commands_execute_once_and_in_order_across_a_failover",
    "pops_of_clients_that_gave_up_are_requeued",
    "python_calls_and_watches_leave_a_silent_host_and_write_once",
    "python_swift_and_cli_holders_exclude_each_other_through_a_killed_host",
    "redis_blocking_pops_survive_failover_and_migration",
    "redis_clients_follow_shards_and_leaders",
    "redis_scripts_on_one_key_all_make_progress",
    "requeue_works_over_tls_and_after_revocation",
}
# Several clusters share the processors, and a leader that waits for one must not lose its leadership.
LONG_TIMEOUTS = ["--election-timeout=3000", "--heartbeat-interval=200"]


def is_in(names, check):
    return check.function.__module__ in names or check.function.__name__ in names


def is_full_only(check):
    return is_in(FULL_ONLY, check)


def node_flags(check):
    loops = ["--event-loops=4", "--loop-connections=1"] if is_in(FOUR_LOOPS, check) else []
    return loops + ([] if is_in(DEFAULT_TIMERS, check) else LONG_TIMEOUTS)


def timers(check):
    """The value of FLOTILLA_TIMERS."""
    return "" if is_in(DEFAULT_TIMERS, check) else "init-wait=0"


def is_quick(check):
    """Whether `scripts/test` runs this standard check. It runs every journey through the README."""
    timing = timings.of(check)
    is_short = timing.seconds <= QUICK.seconds and timing.cpu <= QUICK.cpu
    return "readme_" in check.name or (is_short and not check.slow and not check.alone)


def standard(checks):
    """Of a check for each engine and for a mixed cluster, only the mixed run remains."""
    engines = {}
    for check in checks:
        engines.setdefault(check.function.__name__, []).append(check.engine)
    modules = {check.function.__module__ for check in checks}
    unknown = (FULL_ONLY | FIRST_ENGINE | EVERY_ENGINE | FOUR_LOOPS | DEFAULT_TIMERS) - engines.keys() - modules
    if unknown:
        raise LookupError(f"selection.py names checks that do not exist: {sorted(unknown)}")
    for name, own in engines.items():
        if name in FULL_ONLY:
            engines[name] = []
        elif name in FIRST_ENGINE:
            engines[name] = own[:1]
        elif name not in EVERY_ENGINE and set(own) == {"rocksdb", "lmdb", "sqlite", "mixed"}:
            engines[name] = ["mixed"]
    return [check for check in checks if check.engine in engines[check.function.__name__]]
