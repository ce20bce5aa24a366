"""`flotilla start`, `init` and `host`: placement, healing, conversion and adoption."""

import json
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checks import check
from harness import MIXED, PROGRAM, Cluster, Writers, require, wait_for
from managed_cluster import ManagedCluster

PAIRS = [(f"key{number}", f"value{number}") for number in range(200)]


def require_pairs(cluster):
    require(cluster.contents().items() >= dict(PAIRS).items(), "keys were lost")


def require_refusal(result, code, text):
    require(result[0] == code and text in result[-1], f"expected exit {code} and {text!r}, got {result}")


def engines(hosts, host):
    return {replica.get("engine") for replica in hosts[host.address]["replicas"]}


def has_ended(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
    except OSError:
        return True


@check([*MIXED, "mixed"], alone="20 processes need more than a fraction of a core")
def managed_hosts_grow_heal_drain_and_convert_under_writers(engine):
    with ManagedCluster(engine) as cluster:
        cluster.init("--replace-after", "8", "--shards", "5")
        cluster.put_many(PAIRS)
        first, second, third = cluster.hosts
        with Writers(cluster, count=3, rest=0.1) as writers:
            cluster.add_host()
            cluster.add_host()
            cluster.start()
            cluster.wait_placed(lambda hosts: [
                sum(replica["groupId"] != 0 for replica in host["replicas"]) for host in hosts.values()] == [3] * 5)
            require(len(set(cluster.owners())) == 5, "the shards are not spread")

            first.crash()
            cluster.wait_placed(lambda hosts: not hosts[first.address]["replicas"])
            cluster.run("host", "drain", second.address, "--wait", timeout=240)
            wait_for("the drained directories to be deleted", lambda: not second.replicas())
            cluster.run("host", "remove", second.address)
            require(second.process.wait(60) == 64, "a removed host must stop")

            third.kill(signal.SIGTERM)
            third.engine = MIXED[MIXED.index(third.engine) - 1]
            require_refusal(third.refusal(), 64, "--convert")
            third.flags = ["--convert"]
            third.start()
            cluster.wait_placed(lambda hosts: engines(hosts, third) == {third.engine})
        writers.verify()
        require_pairs(cluster)
        cluster.run("group", "check")


@check(["mixed"])
def managed_hosts_rebuild_damaged_directories_and_refuse_copies(engine):
    with ManagedCluster(engine) as cluster:
        first, second, third = cluster.hosts
        first.start()
        require_refusal(cluster.cli("init", "--timeout", "2"), 69, "")
        cluster.start()
        wait_for("too few hosts", lambda: "5 replicas" in cluster.cli("init", "--replicas", "5", "--timeout", "1")[2])
        with ThreadPoolExecutor() as pool:
            results = sorted(pool.map(
                lambda host: cluster.cli("init", "--endpoints", host.address, "--shards", "2", timeout=240),
                cluster.hosts))
        require(results[0][0] == 0, f"no init succeeded: {results}")
        for result in results[1:]:
            require_refusal(result, 1, "already initialized")
        cluster.put_many(PAIRS)

        children = third.children()
        third.kill()
        wait_for("the replicas to end with their host", lambda: all(map(has_ended, children)))
        copy = shutil.copytree(third.directory, third.directory + "-copy")
        controller, group = damaged = third.replicas()
        shutil.rmtree(Path(third.directory, "replicas", controller))
        shutil.rmtree(Path(third.directory, "replicas", group, "engine"))
        third.engine = None
        third.start()
        hosts = cluster.wait_placed(lambda _: not set(damaged) & set(third.replicas()))
        require(engines(hosts, third) == {"sqlite"}, "a host without --engine must keep its engine")

        old_id = hosts[first.address]["id"]
        first.crash()
        require_refusal(first.refusal("--data-dir", copy), 64, f"belongs to the host {third.address}")
        shutil.rmtree(first.directory)
        # Only the other hosts can tell it of its cluster.
        cluster.join = first.address
        first.start()
        require_refusal(cluster.cli("init", "--timeout", "30"), 1, "already initialized")
        cluster.wait_placed(lambda _: old_id not in str(cluster.overview()))
        second.crash()
        alone = cluster.cli("start", "--listen", second.address, "--data-dir", f"{cluster.path}/empty")
        require_refusal(alone, 64, "belongs to the cluster of")
        require_pairs(cluster)


@check(["rocksdb"])
def readme_host_converts_its_engine_while_serving_and_refuses_another_cluster(engine):
    with ManagedCluster(engine, hosts=1) as cluster, ManagedCluster(engine, hosts=1) as other:
        for each in (cluster, other):
            each.init("--replicas", "1")
        cluster.put_many(PAIRS)
        host = cluster.hosts[0]
        host.crash()
        require_refusal(host.refusal("--join", other.join), 64, "another cluster")
        host.engine, host.flags = "lmdb", ["--convert"]
        host.start()
        with Writers(cluster, count=2, rest=0.05) as writers:
            cluster.wait_placed(lambda hosts: engines(hosts, host) == {"lmdb"})
        writers.verify()
        require_pairs(cluster)


@check(["mixed"])
def managed_hosts_adopt_a_cluster_while_it_serves(engine):
    with Cluster(engine, shards=4).up() as old, ManagedCluster(engine) as cluster:
        old.put_many(PAIRS)
        require_refusal(old.cli("host", "list"), 1, "no managed hosts")
        old.endpoints, controllers = f"{old.endpoints},{cluster.endpoints}", old.endpoints
        with Writers(old, count=3, rest=0.1) as writers:
            cluster.init("--adopt", controllers, "--resp-mode", "proxy")
            require_pairs(cluster)
            cluster.run("host", "resume", "--wait", timeout=300)
            for node in old.nodes:
                node.kill()
            before = writers.total()
            wait_for("writes without the old nodes", lambda: writers.total() > before + 6)
        writers.verify()
        require_pairs(cluster)
        require(set(cluster.owners()) == {100}, "three hosts need one group")


@check(["rocksdb"])
def managed_conversion_resumes_after_a_crash_at_every_step(engine):
    with Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=2).up() as cluster:
        cluster.put_many(PAIRS)
        node = cluster.group(100)[0]
        path, copy, old = (Path(node.directory + suffix) for suffix in ("", ".converting", ".old"))
        identity = copy / "FLOTILLA"
        for steps in range(5):
            node.kill()
            node.engine = MIXED[MIXED.index(node.engine) - 1]
            if steps == 0:
                (copy / ".unfinished").mkdir(parents=True)
            else:
                cluster.run("snapshot", "convert", "--from", str(path), "--to", str(copy), "--engine", node.engine)
            if steps == 1:
                identity.write_text(json.dumps(json.loads(identity.read_text()) | {"isCopy": True}))
            if steps >= 3:
                path.rename(old)
            if steps == 4:
                copy.rename(path)
            command = [PROGRAM, "host", "convert-replica", path, *([node.engine] if steps == 0 else [])]
            # It stops when its standard input closes.
            with subprocess.Popen(command, stdin=subprocess.PIPE) as conversion:
                require(conversion.wait(60) == 0, f"the conversion does not resume after {steps} steps")
            require(not copy.exists() and not old.exists(), f"a directory is left after {steps} steps")
            node.start()
            cluster.ready()
            require_pairs(cluster)
