"""Any node forwards gRPC key requests, and requests without a caller are dropped."""

import os
import signal
import subprocess
import sys
import time

import grpc
from checks import check
from harness import ROOT, Cluster, require
from rpc import Kv, Session, kv_pb2, status_pb2, unary


def status_of(node, **fields):
    client = Kv(node.address)
    return client.call.future(kv_pb2.Request(**fields), timeout=20).code()


@check(["mixed"])
def forwarding_python_example_runs_against_every_node(engine):
    with Cluster(engine, controllers=1).up() as cluster:
        subprocess.check_call(["protoc", f"-I{ROOT}/Proto", f"--python_out={cluster.path}", "flotilla/v1/kv.proto"])
        for node in cluster.nodes:
            cluster.run("kv", "put", "city", "Porto")
            output = subprocess.check_output(
                [sys.executable, f"{ROOT}/Examples/python/put_get.py", node.address],
                env=dict(os.environ, PYTHONPATH=cluster.path), timeout=60)
            require(output == b"Lisbon\n", f"{node.address}: {output!r}")
        codes = [status_of(node, get=kv_pb2.Get(key=b"city")) for node in cluster.nodes]
        require(codes.count(grpc.StatusCode.UNAVAILABLE) >= 5, f"nodes forwarded without being asked: {codes}")


@check(["mixed"])
def forwarding_flag_executes_writes_once_through_failover_and_migration(engine):
    cluster = Cluster(engine, controllers=1, shards=1)
    cluster.group_options = ["--forward"]
    with cluster.up():
        owner = cluster.owners()[0]
        other = 201 - owner
        entry, session = cluster.group(other)[0], Session()
        for node in cluster.nodes[1:]:
            require(Kv(node.address).append(b"once", b"x", session, 1) == 1, "a retry was executed again")
        expired = status_of(entry, put=kv_pb2.Put(key=b"k"), session=b"e" * 16, session_end_ms=1, sequence=1)
        require(expired == grpc.StatusCode.FAILED_PRECONDITION, f"an expired session: {expired}")
        routed = status_of(entry, get=kv_pb2.Get(key=b"k"), config=1)
        require(routed == grpc.StatusCode.UNAVAILABLE, f"a client with a shard map got no redirect: {routed}")
        malformed = status_of(entry, transaction=kv_pb2.Transaction(encoded_batch=b"\x01\x00"))
        require(malformed == grpc.StatusCode.INVALID_ARGUMENT, f"a malformed batch: {malformed}")

        client, calls = Kv(entry.address), []
        append = kv_pb2.Request(append=kv_pb2.Append(key=b"log", value=b"x"))
        for fault in (cluster.leader(owner).kill, lambda: cluster.move(0, other), cluster.wait_settled):
            calls += [client.call.future(append, timeout=30) for _ in range(100)]
            fault()
        lengths = sorted(call.result().append.length for call in calls)
        require(lengths == list(range(1, 301)), f"appends were lost or repeated: {lengths}")


@check(["rocksdb"])
def cancelled_and_expired_reads_are_not_executed(engine):
    with Cluster(engine, groups=(100,), replicas=2, controllers=1, shards=1).up() as cluster:
        leader = cluster.leader(100)
        follower = cluster.group(100)[1 - leader.number]
        client, get = Kv(leader.address), kv_pb2.Request(get=kv_pb2.Get(key=b"k"))

        def reads():
            status = unary(leader.address, "Status/Node", status_pb2.NodeStatusRequest(), status_pb2.NodeStatus)
            return status.shards[0].reads

        # After a miss, `kv get` would also search Redis database 0.
        cluster.run("kv", "put", "k", "v")
        client.get(b"k")
        before = reads()
        # ReadIndex waits for the follower.
        follower.signal(signal.SIGSTOP)
        time.sleep(0.02)
        calls = [client.call.future(get, timeout=timeout) for timeout in (0.05, 30) * 20]
        time.sleep(0.1)
        for call in calls:
            call.cancel()
        time.sleep(0.05)
        follower.signal(signal.SIGCONT)
        cluster.get("k")
        require(reads() - before == 1, f"{reads() - before} reads were executed instead of 1")
