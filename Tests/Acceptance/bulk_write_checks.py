"""The batching writer of `kv import` and `snapshot restore`."""

import json
import time

from auth_checks import KIM
from auth_cluster import PASSWORD, SecureHosts
from checks import check
from harness import Cluster, require, wait_for
from managed_cluster import one_host, two_groups
from redis_mode_checks import equal
from upgrade_checks import stop_at_version_2, upgrade_state

FAR_EXPIRY = 4_000_000_000_000


def lines(records):
    return "".join(json.dumps(record) + "\n" for record in records).encode()


def exported(cluster):
    return {record["key"]: record for record in map(json.loads, cluster.run("kv", "export").splitlines())}


def mixed(count, keys):
    """Strings and lists, with and without an expiry. Keys repeat, and change their kind."""
    for number in range(count):
        value = {"type": "list", "items": [[str(number)], ["x"]]} if number % 7 == 0 else {"value": str(number)}
        yield {"key": f"key{number % keys}", **value, **({"endMs": FAR_EXPIRY} if number % 3 == 0 else {})}


def require_records(cluster, records):
    """The last record of each key wins. An expiry may be later by the uncertainty of the group's clock."""
    def shape(record):
        return record.get("value"), record.get("items"), "endMs" in record
    found, expected = exported(cluster), {record["key"]: record for record in records}
    wrong = [key for key in found | expected if shape(found.get(key, {})) != shape(expected.get(key, {}))]
    require(not wrong, f"{len(wrong)} keys differ: {wrong[:3]}")


@check(["rocksdb"])
def import_and_restore_write_many_keys_per_log_entry(engine):
    with two_groups(engine, shards=4).up() as cluster:
        def entries():
            leaders = [cluster.leader(gid).replica(gid).address for gid in (100, 101)]
            return sum(status.commit_index for status in cluster.probe.statuses(leaders))

        def require_batches(*words, stdin=None):
            before = entries()
            cluster.run(*words, stdin=stdin)
            require((used := entries() - before) < 1_000, f"{words[:2]} took {used} log entries")

        records = list(mixed(20_000, keys=9_001))
        require_batches("kv", "import", "-", stdin=lines(records))
        require_records(cluster, records)
        backup = cluster.backup(f"{cluster.path}/backup")
        require_batches("snapshot", "restore", "--from", backup, "--endpoints", cluster.endpoints, "--prefix", "copy/")
        require_records(cluster, records + [{**record, "key": "copy/" + record["key"]} for record in records])


@check(["rocksdb"])
def restored_keys_replace_existing_ones_unless_they_have_expired(engine):
    with one_host(engine).up() as cluster:
        kinds = {"string": {"value": "old"}, "list": {"type": "list", "items": [["old"]]}}
        soon = int(time.time() * 1_000) + 4_000
        expiries = {"endless": {}, "live": {"endMs": FAR_EXPIRY}, "expired": {"endMs": soon}}
        saved = [{"key": f"{state} {kind} {place}", **value, **expiry}
                 for state, expiry in expiries.items() for kind, value in kinds.items() for place in ("taken", "free")]
        cluster.run("kv", "import", "-", stdin=lines(saved))
        backup = cluster.backup(f"{cluster.path}/backup")
        wait_for("the expiry", lambda: len(exported(cluster)) == 8)
        expected = [*saved[:8]]
        for existing in ("keep", "overwrite"):
            copies = [{**record, "key": existing + record["key"]} for record in saved]
            taken = [{"key": record["key"], "value": "new"} for record in copies[::2]]
            cluster.run("kv", "import", "-", stdin=lines(taken))
            summary = cluster.json(
                "snapshot", "restore", "--from", backup, "--endpoints", cluster.endpoints, "--prefix", existing,
                "--existing", existing)
            equal(summary["kept"], 4 if existing == "keep" else 0)
            expected += copies[:8] + taken if existing == "keep" else taken + copies[:8]
            require_records(cluster, expected)


@check(["sqlite"])
def import_works_before_cluster_version_3(engine):
    with Cluster(engine, groups=(100,), replicas=1, controllers=1).up() as cluster:
        stop_at_version_2(cluster)
        cluster.start()
        wait_for("a pending finalization", lambda: upgrade_state(cluster) == "ready")
        records = [record for record in mixed(3_000, keys=2_000) if "value" in record]
        cluster.run("kv", "import", "-", stdin=lines(records))
        require_records(cluster, records)
        equal(upgrade_state(cluster), "ready")


@check(["rocksdb"])
def import_needs_only_the_permission_to_write_its_keys(engine):
    with SecureHosts(engine).up() as cluster:
        cluster.enable()
        cluster.add_user("kim", "--write", "key", password=PASSWORD)
        records = list(mixed(1_000, keys=1_000))
        cluster.run("kv", "import", "-", stdin=lines(records), env=KIM)
        records.insert(500, {"key": "forbidden", "value": "v"})
        code, _, error = cluster.cli("kv", "import", "-", stdin=lines(records), env=KIM)
        require(code == 1 and "forbidden" in error and "safe to repeat" in error, f"exit {code}: {error}")
        require_records(cluster, records[:500] + records[501:])
