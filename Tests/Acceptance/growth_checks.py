"""Growing and shrinking managed hosts: replica counts, new addresses, and placement by size."""

import ctypes
import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from checks import check
from harness import MIXED, Writers, own_mounts, require, wait_for
from lost_rows import delete_key
from managed_cluster import ManagedCluster, free_range, one_host, two_groups
from managed_host_checks import PAIRS, require_pairs, require_refusal
from redis_checks import Line
from remedy_checks import problems, remedy, wait_healthy

VALUE_BYTES = 128 << 10
GATEWAY_BUDGET = 256


def fill(host, mebibytes):
    """Returns the stored values by key."""
    line = Line(host.resp_port, timeout=60)
    values = {f"big{number}": os.urandom(VALUE_BYTES) for number in range((mebibytes << 20) // VALUE_BYTES)}
    for key, value in values.items():
        require(line.ask("SET", key, value) == b"+OK", f"{key} was refused")
    return values


def require_values(host, values):
    line = Line(host.resp_port, timeout=60)
    require(all(value in line.ask("GET", key) for key, value in values.items()), "a value was lost")


def groups(listed):
    return sorted(replica["groupId"] for replica in listed["replicas"])


def memory(host, gids):
    """The cache and the memory budget of each of these replicas, in MiB."""
    return [tuple(int(host.replica(gid).flags[name]) for name in ("--cache-size", "--memory-share")) for gid in gids]


@check([*MIXED, "mixed"], alone="20 processes need more than a fraction of a core")
def one_host_grows_to_three_and_five_and_returns_to_three(engine):
    own_mounts()
    with one_host(engine, shards=16, mode="proxy", flags=["--cache-size", "600", "--memory-budget", "600"]) as cluster:
        first = cluster.host.use_disk(800)
        values = fill(cluster.up().host, 48)
        require_refusal(cluster.cli("host", "set", "--replicas", "3"), 1, "3 replicas need as many hosts")
        before = memory(first, [100])
        with Writers(cluster, count=2, rest=0.1) as writers:
            for _ in range(2):
                cluster.add_host().use_disk(800).start()
            wait_for("three hosts", lambda: len(cluster.overview()["hosts"]) == 3)
            cluster.run(*remedy(cluster, "singleVoter"))
            cluster.wait_placed(lambda hosts: [len(groups(host)) for host in hosts.values()] == [2] * 3)

            for _ in range(2):
                cluster.add_host().use_disk(800).start()
            hosts = cluster.wait_placed(lambda hosts: len(hosts) == 5 and len(cluster.probe.config().groups) == 5)
            for host in cluster.hosts:
                gids = groups(hosts[host.address])
                shards = sum(owner in gids for owner in cluster.owners())
                require(7 <= shards <= 12, f"a host has {shards} of 16 shards instead of three fifths")
                caches, budgets = map(sum, zip(*memory(host, gids), strict=True))
                require(caches <= 600 and budgets + GATEWAY_BUDGET <= 600, f"{caches} and {budgets} MiB of 600")

            for host in cluster.hosts[3:]:
                cluster.run("host", "remove", host.address)
            cluster.wait_placed(lambda hosts: [len(groups(host)) for host in hosts.values()] == [2] * 3)
        writers.verify()
        require_values(first, values)
        require(memory(first, set(cluster.owners())) == before, "the group's memory differs from before")


@check(["mixed"], waits=True)
def hosts_return_at_new_addresses_and_lower_their_replica_count(engine):
    with ManagedCluster(engine).up() as cluster:
        cluster.put_many(PAIRS)
        pairs = []
        for host in cluster.hosts:
            host.crash()
            old, host.port = host.address, free_range()
            pairs.append(f"{old}={host.address}")
        cluster.join = cluster.endpoints = ",".join(host.address for host in cluster.hosts)
        require_refusal(cluster.host.refusal(), 64, f"--moved {pairs[0]}")
        typo = f"{pairs[0]},127.0.0.1:7=127.0.0.1:207"
        require_refusal(cluster.host.refusal("--moved", typo), 64, "has 127.0.0.1:7=127.0.0.1:207,")
        cluster.node_options += ["--moved", ",".join(pairs)]
        mistyped = f"{pairs[2].split('=')[0]}=127.0.0.1:207"
        cluster.host.flags = ["--moved", ",".join([*pairs[:2], mistyped])]
        cluster.start()
        # The typo shows once the controller has stored the move. A lost election delays that by up to 18 s.
        moved = cluster.hosts[2].address
        wait_for("the new address", lambda: any(host["address"] == moved for host in cluster.overview()["hosts"]))
        cluster.host.wait_for_log(f"--moved has {mistyped},")
        cluster.host.kill(signal.SIGTERM)
        cluster.host.flags = []
        cluster.host.start()
        wait_healthy(cluster)
        require_pairs(cluster)

        cluster.run("host", "remove", cluster.host.address)
        wait_for("the way back", lambda: any("--cancel" in each["problem"] for each in problems(cluster)), 30, 0.5)
        cluster.run("host", "remove", cluster.host.address, "--cancel")
        require_refusal(cluster.cli("host", "set", "--replicas", "1"), 1, "--force")
        for host in cluster.hosts[1:]:
            cluster.run("host", "drain", host.address)
        cluster.run("host", "set", "--replicas", "1", "--replace-after", "30", "--force", "--wait")
        for host in cluster.hosts:
            host.crash()
        del cluster.node_options[-2:]
        cluster.host.start()
        wait_for("the last host", lambda: cluster.overview()["settings"]["replaceAfterSeconds"] == 30)
        require_pairs(cluster)


@check(["sqlite"], waits=True)
def lower_replica_count_keeps_a_key_that_the_remaining_host_lost(engine):
    with ManagedCluster(engine, secure=True, flags=["--check-interval", "0"]).up() as cluster:
        cluster.put_many(PAIRS)
        cluster.wait_replicas_agree(100)
        delete_key(SimpleNamespace(engine=engine, directory=cluster.host.stop()[1]), PAIRS[0][0])
        cluster.host.start()
        wait_healthy(cluster)
        for host in cluster.hosts[1:]:
            cluster.run("host", "drain", host.address)
        cluster.run("host", "set", "--replicas", "1", "--force", "--wait")
        require(cluster.group(100) == [cluster.host], "the drained hosts still have replicas")
        require_pairs(cluster)


@check(["lmdb"], waits=True)
def growth_to_three_hosts_survives_the_death_of_the_first_new_one(engine):
    def voters():
        return sum(member["voter"] for member in cluster.json("group", "member", "list", "--gid", "100"))

    def has_copied(host):
        return any(row["address"] == host.replica(100).address and row["lastApplied"] for row in cluster.status(100))

    with one_host(engine, shards=1).up() as cluster:
        cluster.put_many(PAIRS)
        first, second = cluster.add_host(), cluster.add_host()
        first.start()
        second.start({"FLOTILLA_FAILPOINTS": "batch-fetched=600000"})
        wait_for("three hosts", lambda: len(cluster.overview()["hosts"]) == 3)
        cluster.run("host", "set", "--replicas", "3")
        wait_for("the first copy", lambda: first.replica(100) and has_copied(first))
        first.crash()
        cluster.run("kv", "put", "during", "growth")
        require(voters() == 1, "a learner was promoted while the other was copying")
        second.crash()
        cluster.start()
        cluster.wait_placed(lambda hosts: voters() == 3)
        require(cluster.get("during") == "growth", "a write was lost")


@check(["rocksdb"], waits=True)
def loopback_host_becomes_the_first_of_three_with_tls(engine):
    own_mounts()
    new_network_namespace = 0x40000000
    require(ctypes.CDLL(None).unshare(new_network_namespace) == 0, "cannot create a network namespace")
    subprocess.run("ip link set lo up && ip address add 10.9.0.0/24 dev lo", shell=True, check=True)
    with one_host(engine) as cluster:
        first, cluster.join = cluster.host, None
        first.start()
        wait_for("the first write", lambda: cluster.run("kv", "put", "ready", "yes"))
        cluster.put_many(PAIRS)
        first.kill(signal.SIGTERM)
        old = first.address
        for number, host in enumerate([first, cluster.add_host(), cluster.add_host()], 1):
            host.ip = f"10.9.0.{number}"
        cluster.run("cert", "create-ca", "--certs-dir", cluster.certs)
        cluster.run("cert", "create-node", *(host.ip for host in cluster.hosts), "--certs-dir", cluster.certs)
        cluster.client_certificate("admin")
        cluster.node_options += ["--certs-dir", cluster.certs]
        cluster.client_environment = {"FLOTILLA_CERTS_DIR": cluster.certs}
        cluster.join = cluster.endpoints = ",".join(host.address for host in cluster.hosts)
        first.flags = ["--moved", f"{old}={first.address}"]
        first.start()
        cluster.run("host", "pause", "--timeout", "60")
        cluster.start()
        wait_for("three hosts", lambda: len(cluster.overview()["hosts"]) == 3, 60, 0.3)
        cluster.run("host", "set", "--replicas", "3")
        cluster.run("host", "resume", "--wait", timeout=120)
        cluster.run("user", "add", "admin", "--no-password", "--role", "admin")
        cluster.run("auth", "enable")
        first.crash()
        require_pairs(cluster)


@check(MIXED, waits=True)
def database_that_fills_a_disk_moves_to_a_larger_host_and_to_proxy_mode(engine):
    own_mounts()
    with one_host(engine, shards=4) as cluster, one_host(engine, mode="proxy") as sharded:
        small = cluster.host.use_disk(900)
        values = fill(cluster.up().host, 160)

        def shrink_disk():
            """It repeats, because a replica on a full disk frees its log."""
            space = os.statvfs(small.directory)
            size = (space.f_blocks - space.f_bavail) * space.f_frsize + (50 << 20)
            subprocess.run(["mount", "-o", f"remount,size={size}", small.directory], check=True)
            return problems(cluster, "shardTooLarge")

        problem = wait_for("the warning", shrink_disk, 30, 0.5)[0]
        require("Redis database 0" in problem["problem"], problem)

        large = cluster.add_host().use_disk(2000)
        large.start()
        cluster.wait_placed(lambda hosts: len(hosts) == 2)
        require(Line(large.resp_port).ask("SET", "k", "v") == b"+OK", "writes are still refused")
        require(not problems(cluster, "shardTooLarge"), "the warning remains")

        backup = cluster.backup(f"{cluster.path}/final")
        dump = cluster.run("snapshot", "dump", backup, "--format", "resp", "--standalone", "--prefix", "{db0}")
        subprocess.run(["redis-cli", "-p", str(sharded.up().host.resp_port), "--pipe"], input=dump, check=True,
                       capture_output=True, timeout=120)
        require(sharded.get("k") == "v", "the keys still share a hash tag")
        require_values(sharded.host, values)


@check(["rocksdb"])
def listing_never_pairs_a_change_with_earlier_activities(engine):
    """A listing without activities means that placement is complete. A join is stored like a pause."""
    with one_host(engine, shards=4).up() as cluster, ThreadPoolExecutor(5) as pool:
        def pause_and_resume():
            for _ in range(300):
                cluster.probe.change_hosts("pause")
                cluster.probe.change_hosts("resume")
                wait_for("a round", lambda: not cluster.probe.hosts()["overview"]["activities"], pause=0.001)

        def count_paused_listings():
            count = 0
            while not changes.done():
                overview = cluster.probe.hosts()["overview"]
                require(overview["activities"] or not overview["paused"], "paused placement has no activity")
                count += overview["paused"]
            return count

        changes = pool.submit(pause_and_resume)
        readers = [pool.submit(count_paused_listings) for _ in range(4)]
        changes.result()
        require(sum(reader.result() for reader in readers), "no listing saw a pause")


@check(["lmdb"], waits=True)
def rebalance_by_bytes_keeps_an_operators_move_and_marks_no_shard(engine):
    with two_groups(engine, shards=8, mode="proxy").up() as cluster:
        cluster.run("host", "pause")
        moved = [shard for shard, gid in enumerate(cluster.owners()) if gid == 101]
        for shard in moved:
            cluster.move(shard, 100)
        cluster.wait_settled()
        kept, released = moved[:3], moved[3:]
        cluster.run("controller", "unpin", *map(str, released))
        fill(cluster.host, 32)
        wait_for("the sizes", lambda: cluster.json("controller", "rebalance", "--by", "bytes", "--dry-run")["moves"])
        moves = cluster.json("controller", "rebalance", "--by", "bytes")["moves"]
        require(moves and not any(move["shard"] in kept for move in moves), f"{moves} includes one of {kept}")
        require(cluster.query()["movedByOperator"] == kept, "the marks have changed")
