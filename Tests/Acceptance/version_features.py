"""Asserts that the features of a cluster version work."""

import uuid
from pathlib import Path

import grpc

import rpc
from harness import require, wait_for
from redis_checks import Line

VERSION_4_PROTECTIONS = [
    "results above 1 KiB for retried string commands and transactions",
    "quorum confirmation of scripts",
    "work limits for expiry and repeated scans",
    "scripts that commit while many keys expire",
    "exact admission of writes on a nearly full disk",
]
VERSION_5_PROTECTIONS = [
    "timely expiry in shards that migrated while clocks disagreed",
    "placement of shards by size and free disk space",
    "watches that other clients cannot end or crowd out",
    "lock renewals that keep the key's version",
]
VERSION_6_PROTECTIONS = [
    "a check for lost writes before a replica is deleted",
    "sessions for Redis writes that other clients cannot use up",
]
PROXY = ["--resp-proxy"]
SCRIPT = "redis.call('pexpire', KEYS[1], 90000) return redis.call('hincrby', KEYS[1], 'a', 1)"


def require_replies(line, *steps):
    """Sends the commands of (command, reply) pairs as one pipeline. "@" stands for a hash tag that was never used."""
    tag = f"{{{uuid.uuid4().hex}}}"
    commands = [[word.replace("@", tag).replace("SCRIPT", SCRIPT) for word in text.split()] for text, _ in steps]
    for (text, expected), reply in zip(steps, line.pipeline(*commands), strict=True):
        require(reply == expected, f"{text}: {reply}, expected {expected}")


def require_follower_read(node):
    request = rpc.kv_pb2.Request(get={"key": b"absent"}, follower_read=True)
    certificate, key = node.cluster.client_certificate("admin")
    pems = [Path(path).read_bytes() for path in (f"{node.cluster.certs}/ca.crt", key, certificate)]
    with grpc.secure_channel(node.address, grpc.ssl_channel_credentials(*pems)) as channel:
        call = channel.unary_unary("/flotilla.v1.Kv/Call", response_deserializer=rpc.kv_pb2.Response.FromString)
        response = call(request.SerializeToString(), timeout=30, wait_for_ready=True)
    require(response.HasField("get"), f"follower read at {node.address}: {response}")


def require_batches(line, leader):
    def commit_index():
        return leader.cluster.json("group", "status", "--node", leader.address)[0]["commitIndex"]

    before = commit_index()
    require_replies(line, *(("INCR @n", b":%d" % count) for count in range(1, 101)))
    entries = commit_index() - before
    require(entries < 50, f"a pipeline of 100 commands took {entries} log entries")


def require_version_3_features(cluster):
    """The cluster has authentication enabled and one group, 100, whose nodes are Redis proxies."""
    cluster.run("user", "add", "visitor", "--role", "readonly", "--no-password")
    leader = cluster.leader(100)
    for node in cluster.group(100):
        require_follower_read(node)
        with Line(node.resp_port, tls=cluster.tls_context("visitor")) as line:
            require_replies(line, ("GET @k", b"$-1"))
            require(line.ask("SET", "k", "v").startswith(b"-NOPERM"), "a read-only user may write")
        with Line(node.resp_port, tls=cluster.tls_context()) as line:
            require_batches(line, leader)
            require_replies(
                line, ("WATCH @w", b"+OK"), ("SET @w 1", b"+OK"), ("DEL @w", b":1"), ("MULTI", b"+OK"),
                ("SET @w 2", b"+QUEUED"), ("EXEC", b"*-1"))
            require_replies(
                line, ("HSET @h a 1", b":1"), ("RPUSH @l a b", b":2"), ("BLPOP @none 0.01", b"*-1"),
                ("SADD @s a", b":1"), ("ZINCRBY @z 1.5 a", b"$1.5"), ("SETBIT @b 9 1", b":0"),
                ("XADD @x 1 a b", b"$1-0"), ("XGROUP CREATE @x g 0", b"+OK"), ("EVAL SCRIPT 1 @h", b":2"),
                ("PERSIST @h", b":1"), ("SET brief v PX 50", b"+OK"))
            wait_for("the key to expire", lambda: line.ask("GET", "brief") == b"$-1")
    cluster.run("user", "remove", "visitor")
    cluster.run("group", "check")
    status = cluster.json("upgrade", "status")
    code, _, error = cluster.cli("kv", "delete", "k" * 481)
    require(("480 bytes" in error) == (status["activeVersion"] == 3), f"a long key: exit {code}, {error}")
    inactive = status["inactiveProtections"]
    added = {4: VERSION_4_PROTECTIONS, 5: VERSION_5_PROTECTIONS, 6: VERSION_6_PROTECTIONS}
    expected = [text for version, texts in added.items() if version > status["activeVersion"] for text in texts]
    require(inactive == expected, f"inactive: {inactive}")


def require_version_4_features(host):
    """Through the stable addresses of a managed host without TLS."""
    with Line(host.resp_port) as line:
        require_replies(
            line, ("SET @" + "k" * 600 + " v", b"+OK"), ("PFADD @p a b", b":1"), ("PFCOUNT @p", b":2"),
            ("GEOADD @g -9.14 38.72 Lisbon", b":1"), ("EVAL SCRIPT 1 @h", b":1"))
    host.cluster.run("lock", "--endpoints", host.address, "--timeout", "50", "feature", "--", "true")
