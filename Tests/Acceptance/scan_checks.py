"""Scans over all shards: `ScanRange` and the client that uses it."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from checks import check
from gateway_checks import paused
from harness import require
from managed_cluster import ManagedCluster
from rpc import Kv, kv_pb2, status_pb2, unary


def scan_through(node, **fields):
    client, request, pairs = Kv(node.address), kv_pb2.Request(scan_range=fields), []
    while True:
        page = client.call(request, timeout=30).scan
        require(len(page.pairs) <= fields.get("limit", 1000), f"a page has {len(page.pairs)} pairs")
        pairs += [(pair.key.decode(), pair.value.decode()) for pair in page.pairs]
        if not page.more:
            return pairs
        request.scan_range.start = page.pairs[-1].key + b"\0"


@check(["mixed"])
def scan_range_is_complete_on_any_node_during_migration_and_failover(engine):
    # Together, the large values exceed gRPC's default message limit.
    pairs = [(f"key{number:04}", "v" * 400_000 if number < 12 else str(number)) for number in range(1200)]
    with ManagedCluster(engine, hosts=4).up() as cluster, ThreadPoolExecutor() as pool:
        cluster.put_many(pairs)
        replicas = [host.replica(gid) for gid in set(cluster.owners()) for host in cluster.group(gid)]
        for node in [*cluster.hosts, *replicas[:3], cluster.leader(0).replica(0)]:
            require(scan_through(node) == pairs, f"the scan through {node.address} differs")
        require(list(cluster.contents().items()) == pairs, "kv scan differs")
        statuses = [unary(node.address, "Status/Node", status_pb2.NodeStatusRequest(), status_pb2.NodeStatus)
                    for node in replicas]
        read = {shard.shard for status in statuses for shard in status.shards if shard.reads}
        require(len(read) == cluster.shards, f"only the shards {read} have counted the scans")

        def disturb():
            for shard, gid in enumerate(cluster.owners()[:4]):
                cluster.move(shard, 100 + (gid + 1) % 4)
            cluster.wait_settled()
            cluster.kill_leader(101)
            cluster.leader(101)

        faults = pool.submit(disturb)
        while not faults.done():
            for node in cluster.hosts[:2]:
                found = scan_through(node, start=b"key0100", end=b"key0400", limit=20)
                require(found == pairs[100:400], f"{node.address} returned {len(found)} pairs")
            keys = cluster.run("kv", "scan", "--keys-only", "--limit", "1100").decode().split()
            require(keys == [key for key, _ in pairs[:1100]], "kv scan differs during the faults")
        faults.result()
        with ExitStack() as pauses:
            for host in cluster.group(0):
                pauses.enter_context(paused(host, 0))
            require(scan_through(cluster.host) == pairs, "the scan differs without the controller")


@check(["rocksdb"])
def scan_of_small_values_beside_large_ones_needs_little_memory(engine):
    """A shard's last small value shares a block with its first large one."""
    with ManagedCluster(engine, hosts=1, shards=64, flags=["--cache-size", "64"]).up() as cluster:
        small = sorted((f"a{{{number}}}", "x") for number in range(64))
        cluster.put_many(small)
        for key, _ in small:
            Kv(cluster.host.address).call(kv_pb2.Request(forward=True, put={
                "key": b"b" + key.encode(), "value": bytes(4 << 20)}), timeout=30)
        cluster.run("group", "compact", "--force", timeout=90)
        cluster.host.stop()
        cluster.host.start()
        cluster.ready()
        process = Path(f"/proc/{cluster.host.replica(100).pid}")

        def peak():
            return int((process / "status").read_text().split("VmHWM:")[1].split()[0]) >> 10

        (process / "clear_refs").write_text("5")
        before = peak()
        require(scan_through(cluster.host, start=b"a", end=b"b") == small, "the scan differs")
        require(peak() - before < 80, f"the replica grew by {peak() - before} MiB")
