"""Redis keyspace notifications."""

import select

from auth_cluster import Redis, SecureHosts
from checks import check
from harness import Cluster, require, wait_for
from managed_cluster import ManagedCluster, two_groups
from redis_checks import Line, redis_server
from redis_mode_checks import array, equal

SETTING = "notify-keyspace-events"
# "@" stands for a hash tag. Each line starts without keys.
WRITES = """SET @a 1, SET @a 2 NX, SET @a 2 EX 99, SET @a 3 KEEPTTL, SETNX @b 1, SETEX @c 99 1, PSETEX @c 99000 1
GETSET @a 1, GETEX @a EX 99, GETEX @a PERSIST, GETEX @a PERSIST, GETDEL @a, GETDEL @a, APPEND @a x, SETRANGE @b 1 x
MSET @a 1 @b 2, MSETNX @c 1 @a 1, MSETNX @c 1 @d 1, DEL @a @e @b, UNLINK @c
INCR @a, DECR @a, INCRBY @a 2, DECRBY @a 2, INCRBYFLOAT @a 0.5, INCR @a, LPUSH @a x
SET @a 1, EXPIRE @a 99, PEXPIRE @a 9 NX, EXPIREAT @a 9000000000, PERSIST @a, PERSIST @a, PEXPIREAT @a 1
SET @a 1, RENAME @a @a, RENAME @a @b, COPY @b @a, COPY @b @a REPLACE, RENAMENX @a @b, RENAME @a @b, RENAMENX @b @c
SETBIT @a 1 1, SETBIT @a 1 1, BITFIELD @a SET u8 8 1, BITOP NOT @b @a, BITOP OR @b @a, BITOP OR @b @c, BITOP OR @b @c
HSET @a f 1, HMSET @a f 1, HSETNX @a f 1, HSETNX @a g 1, HINCRBY @a f 1, HINCRBYFLOAT @a f 1, HDEL @a x, HDEL @a f g
LPUSHX @a 1, LPUSH @a 1 2, RPUSH @a 3, LPUSHX @a 4, RPUSHX @a 5, LSET @a 0 6, LINSERT @a AFTER 6 7, LREM @a 0 7
RPUSH @a 1 2 3 4 5 6, LPOP @a, RPOP @a, BLPOP @b @a 1, BRPOP @a 1, LMPOP 1 @a LEFT, BLMPOP 1 1 @a RIGHT, LPOP @a
RPUSH @a 1, RPOPLPUSH @a @a, LMOVE @a @b LEFT RIGHT, BLMOVE @b @a RIGHT LEFT 1, BRPOPLPUSH @a @b 1
RPUSH @a 1 2, SORT @a STORE @b, SORT @a STORE @a, SORT @c STORE @b, LTRIM @a 0 0, LTRIM @a 1 0
SADD @a 1 2, SADD @a 1, SREM @a 2, SMOVE @a @b 1, SADD @a 1, SMOVE @a @b 1, SPOP @b
SADD @a 1, SUNIONSTORE @b @a, SINTERSTORE @b @a @b, SDIFFSTORE @c @a, SDIFFSTORE @b @b @a, SDIFFSTORE @b @b
ZADD @a 1 a 2 b, ZADD @a 1 a, ZADD @a INCR 1 a, ZINCRBY @a 1 a, ZREM @a a, ZMPOP 1 @a MAX
ZADD @a 1 a 2 b 3 c 4 d 5 e, ZPOPMIN @a, ZPOPMAX @a, BZPOPMIN @a 1, BZPOPMAX @a 1, BZMPOP 1 1 @a MIN
ZADD @a 0 a 0 b 0 c, ZREMRANGEBYRANK @a 0 0, ZREMRANGEBYLEX @a - [b, ZREMRANGEBYSCORE @a 1 2, ZREMRANGEBYSCORE @a 0 0
ZADD @a 1 a, ZUNIONSTORE @b 1 @a, ZINTERSTORE @b 1 @a, ZDIFFSTORE @b 1 @a, ZRANGESTORE @c @a 0 0, ZRANGESTORE @c @a 5 6
GEOADD @a 1 1 a, GEOADD @a 1 1 a, GEORADIUS @a 1 1 9 m STORE @b, GEORADIUSBYMEMBER @a a 9 m STOREDIST @b
GEOADD @a 1 1 a, GEOSEARCHSTORE @b @a FROMMEMBER a BYRADIUS 9 m, GEOSEARCHSTORE @b @a FROMLONLAT 5 5 BYRADIUS 9 m
PFADD @a, PFADD @a x, PFADD @a x, PFCOUNT @a, PFMERGE @b @a, PFMERGE @b
XADD @a 1 f v, XADD @a MAXLEN 1 2 f v, XADD @a 3 f v, XDEL @a 9, XDEL @a 2, XTRIM @a MAXLEN 0, XSETID @a 9
XGROUP CREATE @a g 0 MKSTREAM, XGROUP SETID @a g 0, XGROUP CREATECONSUMER @a g c, XGROUP DELCONSUMER @a g c
XGROUP CREATE @a g 0 MKSTREAM, XGROUP DELCONSUMER @a g c, XGROUP DESTROY @a g, XGROUP DESTROY @a g
XADD @a 1 f v, XGROUP CREATE @a g 0, XREADGROUP GROUP g c STREAMS @a >, XCLAIM @a g d 0 1, XAUTOCLAIM @a g c 0 0
XADD @a 1 f v, XGROUP CREATE @a g 0, XREADGROUP GROUP g c STREAMS @a >, XACK @a g 1, FLUSHDB, SET @a 1, FLUSHALL
MULTI, SET @a 1, LPUSH @a x, DEL @a, SADD @a x, EXEC, WATCH @b, SET @b 1, MULTI, SET @c 1, EXEC
EVAL redis.call('rpush',KEYS[1],1);redis.call('lpop',KEYS[1]) 1 @a"""


def enable(ports, flags):
    def setting(port):
        with Line(port) as line:
            return line.ask("CONFIG", "GET", SETTING)

    with Line(ports[0]) as line:
        equal(line.ask("CONFIG", "SET", SETTING, flags), b"+OK")
    # CONFIG SET does not wait for a slow node.
    wait_for("the setting everywhere", lambda: all(setting(port) == array(SETTING, flags) for port in ports), 60)


def subscribe(port, pattern="__key*__:*"):
    line = Line(port, timeout=60)
    line.ask("PSUBSCRIBE", pattern)
    return line


def message(subscriber):
    return " ".join(part[1:].decode() for part in subscriber.answer()[3:])


def transcript(subscriber_port, writer_port):
    with subscribe(subscriber_port) as subscriber, Line(writer_port) as writer:
        for flags in ("KEA", "?", "mdnetxzhsl$", "", "KEAn"):
            yield writer.ask("CONFIG", "SET", SETTING, flags)
            # Redis 7.0 omits n after A.
            yield flags == "KEAn" or writer.ask("CONFIG", "GET", SETTING)
        for number, line in enumerate(WRITES.split("\n")):
            for command in line.split(", "):
                writer.ask(*command.replace("@", f"{{t}}{number}").split())
            writer.ask("SET", "{t}end", 1)
            yield line, list(iter(lambda: message(subscriber), "__keyevent@0__:set {t}end"))
        writer.ask("SET", "{t}brief", 1, "PX", 50)
        yield [message(subscriber) for _ in range(8)]


@check(["rocksdb"])
def keyspace_notifications_match_redis(engine):
    with two_groups(engine, flags=["--resp-flush"]).up() as cluster:
        near, far = (host.resp_port for host in cluster.hosts)
        with redis_server(cluster.path) as port:
            for found, expected in zip(transcript(far, near), transcript(port, port), strict=True):
                equal(found, expected)
        with Line(near) as line:
            # Redis 7.0 has no DELIFEQ.
            tested = {*WRITES.lower().replace(",", " ").split(), "delifeq"}
            writing = {row[1][1:].decode() for row in line.ask("COMMAND")[1:] if b"+write" in row[3]}
            require("set" in writing and writing <= tested, f"add to WRITES: {writing - tested}")
        enable([far, near], "$E")
        with subscribe(near) as first, subscribe(far) as second:
            for key in ("outside", "{db3}k"):
                cluster.run("kv", "put", key, "v")
            equal([message(first), message(second)], ["__keyevent@3__:set k"] * 2)


@check(["rocksdb"])
def keyspace_notifications_stay_on_the_leader_in_cluster_mode(engine):
    with Cluster(engine, groups=(100,), controllers=1, resp=True).up() as cluster:
        nodes = cluster.group(100)
        enable([node.resp_port for node in nodes], "$E")
        subscribers = {node.address: subscribe(node.resp_port) for node in nodes}
        for key in ("before", "after"):
            cluster.run("kv", "put", key, "v")
            ready = select.select([line.socket for line in subscribers.values()], [], [], 60)[0]
            equal(len(ready), 1)
            node = next(node for node in nodes if subscribers[node.address].socket in ready)
            equal(message(subscribers[node.address]), f"__keyevent@0__:set {key}")
            for line in subscribers.values():
                equal(line.ask("PING"), array("pong", ""))
            node.kill()
            subscribers.pop(node.address).socket.close()
            nodes = [other for other in nodes if other is not node]


@check(["rocksdb"])
def keyspace_notifications_reach_every_gateway(engine):
    with ManagedCluster(engine, hosts=2) as cluster:
        cluster.init("--replicas", "1", "--resp-mode", "proxy")
        near, far = (host.resp_port for host in cluster.hosts)
        with subscribe(near) as first, subscribe(far) as second, Line(near) as writer:
            with subscribe(far, "probe"):
                wait_for("the gateways to know each other", lambda: writer.ask("PUBLISH", "probe", "") == b":1")
            enable([near, far], "$K")
            for key in "abcdefgh":
                equal(writer.ask("SET", key, 1), b"+OK")
                equal([message(first), message(second)], [f"__keyspace@0__:{key} set"] * 2)


@check(["rocksdb"])
def keyspace_notifications_follow_permissions(engine):
    with SecureHosts(engine, mode="proxy").up() as cluster:
        cluster.add_user("app", "--read", "a", "--read", "b")
        cluster.enable()
        app, admin = Redis(cluster, "app"), Redis(cluster, "admin")
        require("NOPERM" in app("CONFIG", "SET", SETTING, "EA"), "CONFIG SET needs an admin")
        equal(admin("CONFIG", "SET", SETTING, "EA"), b"OK")
        app("SUBSCRIBE", "__keyevent@0__:set")
        admin.pipeline(("SET", "secret", 1), ("PUBLISH", "__keyevent@0__:set", "secret"), ("SET", "a", 1))
        equal(app.reply()[-1], b"a")
        cluster.run("role", "revoke", "app-role", "--read", "a")
        admin.pipeline(("SET", "a", 2), ("SET", "b", 1))
        equal(app.reply()[-1], b"b")
