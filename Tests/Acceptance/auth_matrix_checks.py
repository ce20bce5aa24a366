"""Every operation with every identity. The expected results are written independently of the server's tables."""

import re
from pathlib import Path

from auth_cluster import Redis, SecureHosts
from checks import check
from harness import ROOT, require, wait_for
from rpc import Session, peer_pb2

USERS = {
    "other": ["--read-write", "{t}b"],
    "reader": ["--read", "{t}a"],
    "writer": ["--write", "{t}a"],
    "owner": ["--read-write", "{t}a"],
    "monitor": ["--monitor"],
}
NODE = {"node"}
ADMIN = NODE | {"admin"}
MONITOR = ADMIN | {"monitor"}
BOTH = ADMIN | {"owner"}
READ, WRITE = BOTH | {"reader"}, BOTH | {"writer"}
USER = ADMIN | set(USERS)
# "stranger" has a valid certificate but no user.
ANYONE = USER | {"anonymous", "stranger"}
KEY, SECOND, FOREIGN = b"{t}a1", b"{t}a2", b"{t}c"

# All other RPCs are for nodes.
HOST_RPCS = {"List": MONITOR, "Change": ADMIN, "Initialize": ADMIN, "RunBackupTask": ADMIN}
# Only a host serves these. gateway_checks.py calls them.
HOST_ONLY = {"Initialize", "Identify", "Claim", "InspectBackup", "RunBackupTask"}
RPCS = [
    (USER, "Session Call WhoAmI Query Cluster Watch"),
    (MONITOR, "Node Members GetCompaction"),
    (
        ADMIN,
        "SetMovePriority "
        "List Change Join Leave Move GiveUp Pin Unpin Weigh Hold Release ChangeMembers Prepare Activate "
        "RebuildMap Check ReadControllerState ReadExport FinishExport CloseExport Cut TransferLeader Compact",
    ),
]

# K and S are keys of the prefix, and F is outside every prefix.
REDIS = [
    (ANYONE, "RESET"),
    (
        USER,
        "PING, ECHO x, HELLO, SELECT 0, READONLY, READWRITE, ASKING, TIME, INFO, WAIT 0 0, LOLWUT, UNWATCH, "
        "MULTI, EXEC, DISCARD, ACL WHOAMI, CONFIG GET save, FLOTILLA.SESSION NEW, CLIENT ID, CLIENT INFO, "
        "CLIENT GETNAME, CLIENT SETNAME x, CLIENT SETINFO LIB-VER 1, CLIENT REPLY ON, CLIENT NO-EVICT ON, "
        "CLIENT TRACKING OFF, CLIENT CACHING NO, "
        "CLIENT NO-TOUCH ON, CLUSTER SLOTS, CLUSTER SHARDS, CLUSTER NODES, CLUSTER INFO, CLUSTER MYID, "
        "CLUSTER KEYSLOT F, COMMAND COUNT, COMMAND LIST, COMMAND INFO get, COMMAND DOCS get, "
        "COMMAND GETKEYS get F, ROLE",
    ),
    (
        READ,
        "GET K, MGET K S, STRLEN K, GETRANGE K 0 1, SUBSTR K 0 1, EXISTS K, TYPE K, TOUCH K, TTL K, PTTL K, "
        "EXPIRETIME K, PEXPIRETIME K, OBJECT ENCODING K, WATCH K, KEYS {t}a*, SCAN 0 MATCH {t}a*",
    ),
    (
        WRITE,
        "SET K 1, SETNX K 1, SETEX K 99 1, PSETEX K 99 1, MSET K 1 S 1, MSETNX K 1 S 1, APPEND K 1, "
        "SETRANGE K 0 1, DEL K, UNLINK K, EXPIRE K 99, PEXPIRE K 99, EXPIREAT K 1, PEXPIREAT K 1, PERSIST K",
    ),
    (
        BOTH,
        "SET K 1 GET, GETSET K 1, GETDEL K, GETEX K EX 99, INCR K, DECR K, INCRBY K 1, DECRBY K 1, "
        "INCRBYFLOAT K 1, DELIFEQ K 1, RENAME K S, RENAMENX K S, COPY K S",
    ),
    (
        READ,
        "HGET K 1, HEXISTS K 1, HSTRLEN K 1, HMGET K 1, HLEN K, HKEYS K, HVALS K, HGETALL K, HRANDFIELD K, HSCAN K 0, "
        "LLEN K, LINDEX K 0, LRANGE K 0 1, LPOS K 1, SCARD K, SISMEMBER K 1, SMISMEMBER K 1, SMEMBERS K, "
        "SRANDMEMBER K, SSCAN K 0, SUNION K S, SINTER K S, SDIFF K S, SINTERCARD 1 K, ZCARD K, ZSCORE K 1, "
        "ZMSCORE K 1, ZRANK K 1, ZREVRANK K 1, ZRANDMEMBER K, ZSCAN K 0, ZRANGE K 0 1, ZREVRANGE K 0 1, "
        "ZRANGEBYSCORE K 0 1, ZREVRANGEBYSCORE K 0 1, ZRANGEBYLEX K - +, ZREVRANGEBYLEX K + -, ZCOUNT K 0 1, "
        "ZLEXCOUNT K - +, ZUNION 1 K, ZINTER 1 K, ZDIFF 1 K, ZINTERCARD 1 K, XLEN K, XRANGE K - +, XREVRANGE K + -, "
        "XREAD STREAMS K 0, XINFO STREAM K, XINFO GROUPS K, XINFO CONSUMERS K g, XPENDING K g, GETBIT K 0, "
        "BITCOUNT K, BITPOS K 1, BITFIELD_RO K, SORT K, SORT_RO K, EVAL_RO redis.call('get',KEYS[1]) 1 K",
    ),
    (
        WRITE,
        "HSET K 1 1, HMSET K 1 1, HSETNX K 1 1, HDEL K 1, LPUSH K 1, RPUSH K 1, LPUSHX K 1, RPUSHX K 1, LSET K 0 1, "
        "LTRIM K 0 1, LINSERT K AFTER 1 1, LREM K 0 1, SADD K 1, SREM K 1, ZREM K 1, ZREMRANGEBYRANK K 0 1, "
        "ZREMRANGEBYSCORE K 0 1, ZREMRANGEBYLEX K - +, XADD K * 1 1, XDEL K 1, XTRIM K MAXLEN 1, XSETID K 1, "
        "XACK K g 1, XGROUP CREATE K g 0, XGROUP SETID K g 0, XGROUP DESTROY K g, XGROUP CREATECONSUMER K g c, "
        "XGROUP DELCONSUMER K g c, ZADD K 1 1, EVAL redis.call('set',KEYS[1],1) 1 K",
    ),
    (
        BOTH,
        "HINCRBY K 1 1, HINCRBYFLOAT K 1 1, LPOP K, RPOP K, BLPOP K .01, BRPOP K .01, LMOVE K S LEFT LEFT, "
        "RPOPLPUSH K S, BLMOVE K S LEFT LEFT .01, BRPOPLPUSH K S .01, LMPOP 1 K LEFT, BLMPOP .01 1 K LEFT, "
        "SMOVE K S 1, SPOP K, SUNIONSTORE K S, SINTERSTORE K S, SDIFFSTORE K S, ZADD K INCR 1 1, ZINCRBY K 1 1, "
        "ZPOPMIN K, ZPOPMAX K, BZPOPMIN K .01, BZPOPMAX K .01, ZMPOP 1 K MIN, BZMPOP .01 1 K MIN, "
        "ZRANGESTORE K S 0 1, ZUNIONSTORE K 1 S, ZINTERSTORE K 1 S, ZDIFFSTORE K 1 S, XCLAIM K g c 0 1, "
        "XAUTOCLAIM K g c 0 0, XREADGROUP GROUP g c STREAMS K >, SETBIT K 0 1, BITOP OR K S, BITFIELD K, "
        "SORT K STORE S",
    ),
    (
        READ,
        "GEOPOS K 1, GEOHASH K 1, GEODIST K 1 1, GEOSEARCH K FROMMEMBER 1 BYRADIUS 1 m, GEORADIUS K 1 1 1 m, "
        "GEORADIUS_RO K 1 1 1 m, GEORADIUSBYMEMBER K 1 1 m, GEORADIUSBYMEMBER_RO K 1 1 m, PFCOUNT K S, LCS K S, "
        "MEMORY USAGE K",
    ),
    (WRITE, "GEOADD K 1 1 1, PFADD K 1"),
    (BOTH, "GEOSEARCHSTORE K S FROMMEMBER 1 BYRADIUS 1 m, GEORADIUS K 1 1 1 m STORE S, PFMERGE K S"),
    (ADMIN, "GEORADIUS K 1 1 1 m STORE S STOREDIST F, GEORADIUSBYMEMBER F 1 1 m STORE K, PFMERGE K F, LCS K F"),
    (ADMIN, "SUNION K F, ZUNIONSTORE K 2 S F, SORT K STORE F, RPOPLPUSH K F, XREAD STREAMS K F 0 0, DEL K S F"),
    (USER, "EVALSHA x 0, EVALSHA_RO x 0, SCRIPT LOAD return, SCRIPT EXISTS x"),
    (ADMIN, "SCRIPT FLUSH, SCRIPT KILL"),
    (USER, "SENTINEL MASTERS, SENTINEL MASTER x, SENTINEL GET-MASTER-ADDR-BY-NAME x"),
    (USER, "SENTINEL REPLICAS x, SENTINEL SLAVES x, SENTINEL SENTINELS x"),
    (WRITE, "PUBLISH K 1, SPUBLISH K 1"),
    (ADMIN, "PUBLISH F 1, SPUBLISH F 1"),
    (MONITOR, "PUBSUB CHANNELS, PUBSUB SHARDCHANNELS, PUBSUB NUMSUB K, PUBSUB SHARDNUMSUB K, PUBSUB NUMPAT"),
    (READ, "SUBSCRIBE K, SSUBSCRIBE K, PSUBSCRIBE {t}a*"),
    (ADMIN, "SUBSCRIBE F, SSUBSCRIBE F, PSUBSCRIBE {t}*"),
    (USER, "UNSUBSCRIBE K, SUNSUBSCRIBE K, PUNSUBSCRIBE K"),
    (ANYONE, "RESET"),
    (MONITOR, "DBSIZE, CLIENT LIST, SLOWLOG LEN"),
    (
        ADMIN,
        "MGET K F, MSET K 1 F 1, DEL K F, RENAME K F, RENAME F K, COPY K F, COPY F K, KEYS *, SCAN 0, "
        "RANDOMKEY, CLUSTER GETKEYSINSLOT 1 1, CLUSTER COUNTKEYSINSLOT 1, SLOWLOG GET, SLOWLOG RESET, "
        "ACL USERS, ACL LIST, CLIENT KILL ID 9999, CONFIG SET a b, FLUSHALL, FLUSHDB",
    ),
]


def step(key=KEY, guards=(), **action):
    return {"transaction": {"steps": [{"key": key, **action}], "guards": guards}}


KV = [
    (USER, [{"close_session": {}, "session": bytes(16)}]),
    (
        READ,
        [
            {"get": {"key": KEY}},
            {"scan": {"start": b"{t}a", "end": b"{t}b"}},
            {"scan_range": {"start": b"{t}a", "end": b"{t}b"}},
            {"scan_range": {"start": b"{t}a", "end": b"{t}b", "shards": [0]}},
            step(read={}),
            step(list={"limit": 1}),
            step(check={"if": {"present": True}}),
        ],
    ),
    (
        WRITE,
        [
            {"put": {"key": KEY}},
            {"append": {"key": KEY}},
            {"delete": {"key": KEY}},
            step(set={}),
            step(delete={}),
            step(append=b"1"),
            step(overwrite={}),
            step(limit={}),
            step(delete_all={"limit": 1}),
            step(delete_range={"limit": 1}),
        ],
    ),
    (
        BOTH,
        [
            {"compare_and_set": {"key": KEY, "expected": b"1"}},
            step(set={"if": {"equal": b"1"}}),
            step(add=1),
            step(add_decimal=b"1"),
            step(rename={"key": SECOND}),
            step(copy={"key": SECOND}),
            step(set={}, guards=[{"key": KEY, "condition": {"present": True}}]),
        ],
    ),
    (
        ADMIN,
        [
            {"scan": {"start": b"{t}a"}},
            {"scan_range": {"start": b"{t}a"}},
            {"scan_range": {"shards": [0]}},
            {"list_sessions": {}},
            step(b"{t}", list={"limit": 1}),
            step(b"{t}", delete_all={"limit": 1}),
            step(FOREIGN, copy={"key": KEY}),
            step(rename={"key": FOREIGN}),
            step(set={}, guards=[{"key": FOREIGN, "condition": {"equal": b"1"}}]),
            {"get": {"key": FOREIGN}, "on_behalf_of": "admin"},
        ],
    ),
]


def results(cluster, identity):
    """Yields each operation, the identities that may run it, and its status."""
    controller, node = cluster.host.replica(0), cluster.host.replica(100)
    for path in sorted(Path(ROOT, "Proto/flotilla/v1").glob("*.proto")):
        service = re.search(r"^service (\w+)", path.read_text(), re.M)[1]
        for method in re.findall(r"^ +rpc (\w+)", path.read_text(), re.M):
            allowed = next((who for who, names in RPCS if method in names.split()), NODE)
            if service == "Hosts":
                if method in HOST_ONLY:
                    continue
                allowed = HOST_RPCS.get(method, NODE)
            target = controller if service in ("Controller", "Hosts") else node
            if service == "Tunnel":
                allowed, target = USER, cluster.host
            yield method, allowed, cluster.call(identity, target, f"{service}/{method}")[0]
    # The malformed request ends a stream that was allowed.
    for allowed, method in [
        (ANYONE, "health.v1.Health/Check"),
        (ANYONE, "health.v1.Health/Watch"),
        (USER, "reflection.v1.ServerReflection/ServerReflectionInfo"),
        (USER, "reflection.v1alpha.ServerReflection/ServerReflectionInfo"),
    ]:
        yield method, allowed, cluster.call(identity, node, f"/grpc.{method}", b"\xff")[0]
    for allowed, export in [(ADMIN, {"copy": {}}), (NODE, {"shard": {}}), (NODE, {"repair": {}})]:
        yield (
            export,
            allowed,
            cluster.call(identity, node, "Peer/OpenExport", peer_pb2.OpenExportRequest(**export).SerializeToString())[
                0
            ],
        )
    for allowed, requests in KV:
        for request in requests:
            for target in (cluster.host, controller, node):
                code, response = cluster.kv(identity, target, forward=True, **request)
                require(code == "OK" or identity not in allowed, f"{identity}: {request}: {response}")
                yield request, allowed, code
    client = Redis(cluster, identity)
    for allowed, commands in REDIS:
        for command in commands.split(", "):
            reply = client(*[{"K": KEY, "S": SECOND, "F": FOREIGN}.get(word, word) for word in command.split()])
            yield command, allowed, reply if isinstance(reply, str) else "OK"
    for allowed, path in [(ANYONE, "/healthz"), (ANYONE, "/readyz"), (MONITOR, "/metrics")]:
        yield path, allowed, str(cluster.https(identity, cluster.host.http_port, path).status)


def outcome(status):
    if re.search("UNAUTHENTICATED|NOAUTH|^401", status):
        return "unauthenticated"
    if re.search("PERMISSION_DENIED|NOPERM|^403", status):
        return "denied"
    return status if re.search("UNIMPLEMENTED|DEADLINE|ERR unknown|ERR wrong number", status) else "allowed"


@check(["rocksdb"])
def auth_matrix_of_operations_and_identities(engine):
    with SecureHosts(engine, shards=1, mode="proxy", flags=["--resp-flush"]).up() as cluster:
        node = cluster.host.replica(100)
        require(
            cluster.call("admin", node, "Peer/Identify")[0] == "PERMISSION_DENIED", "TLS alone must protect peer calls"
        )
        for name, permissions in USERS.items():
            cluster.add_user(name, *permissions)
        cluster.enable()

        known = {name.decode().upper().replace("|", " ") for name in Redis(cluster, "admin")("COMMAND", "LIST")}
        tested = {
            " ".join(line.split()[:count]) for _, lines in REDIS for line in lines.split(", ") for count in (1, 2)
        }
        wrong = [
            f"{name} is not in the matrix" for name in known - tested - {"AUTH", "QUIT"} if not name.endswith(" HELP")
        ]
        for identity in sorted(ANYONE):
            for operation, allowed, status in results(cluster, identity):
                expected = {"allowed" if identity in allowed else "denied" if identity in USER else "unauthenticated"}
                if allowed == NODE and identity != "node":
                    expected.add("denied")
                if outcome(status) not in expected:
                    wrong.append(f"{identity}: {operation}: {status}")
        require(not wrong, "\n".join(wrong[:30]))

        require(
            cluster.kv("node", get={"key": KEY}, on_behalf_of="other")[0] == "PERMISSION_DENIED",
            "forwarded as the node",
        )

        cluster.run("group", "check")
        cluster.refuses("needs the admin permission", "group", "check", "--user", "monitor")

        session = Session()
        stamp = {
            "session": session.token,
            "session_end_ms": session.end,
            "sequence": 1,
            "lowest_unanswered": 1,
            "forward": True,
        }
        sums = [
            cluster.kv(user, target, **step(key, add=amount), **stamp)[1].transaction.steps[0].number
            for user, key, amount in [("owner", b"{t}a9", 42), ("other", b"{t}b9", 7)]
            for target in (node, cluster.host)
        ]
        require(sums == [42, 42, 7, 7], f"a session must belong to one user, also when forwarded: {sums}")
        for listed in cluster.kv("admin", list_sessions={})[1].sessions.sessions:
            cluster.kv("admin", close_session={}, session=listed.token)
        require(
            all(row.closed for row in cluster.kv("admin", list_sessions={})[1].sessions.sessions),
            "an admin closes any session",
        )

        def is_hot():
            Redis(cluster, "reader").pipeline(*[("GET", KEY)] * 500)
            return KEY in cluster.call("admin", node, "Status/Node")[1]

        wait_for("a hot key", is_hot)
        require(KEY not in cluster.call("monitor", node, "Status/Node")[1], "a monitor sees a hot key")
