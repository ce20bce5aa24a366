"""Lua scripts: replies, permissions and progress under contention. ScriptingTests covers the sandbox and limits."""

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from auth_cluster import Redis, SecureHosts
from checks import check
from harness import require
from managed_cluster import ManagedCluster, one_host
from redis_checks import Line
from redis_differential_checks import same, standalone_redis
from redis_mode_checks import array, equal

LIKE_REDIS = """return {KEYS[1], ARGV[1], 3.99, -3.99, true, false, {1, {2}}, nil, 5}
return
return {ok = 'FINE'}, 2
return redis.error_reply('CUSTOM text')
return redis.status_reply('FINE')
return {{double = 1.5}, {map = {a = 1}}, {set = {a = true}}}
return redis.sha1hex('')
return cjson.encode({1, 'a', {b = cjson.null}})
return cjson.decode('{"a": [1, "b"]}').a
return cjson.decode('{')
return {bit.tohex(bit.bor(1, 254)), bit.tohex(255, -2), string.format('%05.1f', 2), (('a b'):gsub(' ', '_'))}
return {string.find('a.b', '.', 1, true), select('#', unpack({})), unpack({1, 2, 3}, 2)}
return redis.call('set', KEYS[1], 1700000000123)
return redis.call('get', KEYS[1])
return redis.call('lpush', KEYS[1], 'x')
return type(select(2, pcall(redis.call, 'lpush', KEYS[1], 'x')))
redis.call('set', KEYS[1], 'kept', 'ex', 100) error('failed')
return {redis.call('get', KEYS[1]), redis.call('ttl', KEYS[1])}
redis.call('set', 'made:up', 1, 'ex', 50) return {redis.call('ttl', 'made:up'), redis.call('keys', 'ma*p')}
return redis.call('get', {})
return redis.call()
return redis.call('multi')
return redis.call('eval', 'return 1', 0)
return #redis.call('time')
return missing
leaked = 1
string.len = nil
rawset(_G, 'leaked', 1)
return coroutine.wrap(function() coroutine.yield(redis.call('ping')) end)()
return (""".split("\n")

BACKTRACKING = "return ('a'):rep(99):find(('a*'):rep(30) .. 'b')"


@check(["rocksdb"])
def redis_scripts_match_redis(engine):
    with (
        one_host(engine).up() as cluster,
        standalone_redis(cluster.path) as port,
        Line(port) as theirs,
        Line(cluster.host.resp_port, 60) as ours,
        Line(cluster.host.resp_port) as subscriber,
    ):
        source = "return redis.call('incr', KEYS[1]) -- a marker in the source"
        name = theirs.ask("SCRIPT", "LOAD", source)[1:]
        commands = [("EVAL", script, 1, "key", "argument") for script in LIKE_REDIS]
        commands += [("SCRIPT", "LOAD", source), ("SCRIPT", "LOAD", "("), ("SCRIPT", "EXISTS", name, "x")]
        commands += [("MULTI",), ("SET", "n", 5), ("EVALSHA", name.upper(), 1, "n"), ("GET", "n"), ("EXEC",)]
        commands += [("EVALSHA_RO", name, 1, "n"), ("EVAL", "#!lua flags=no-writes\n" + source, 1, "n")]
        commands += [("EVAL", source, 2, "n"), ("SCRIPT", "FLUSH"), ("EVALSHA", name, 1, "n")]
        for version in (2, 3):
            for line in (theirs, ours):
                line.ask("HELLO", version)
            for words in commands:
                expected, found = theirs.ask(*words), ours.ask(*words)
                require(same(expected, found), f"{words}: Redis {expected}, Flotilla {found}")
        stored = b"".join(path.read_bytes() for path in Path(cluster.host.replica(100).directory).rglob("*.log"))
        require(b"made:up" in stored and b"a marker" not in stored, "the log must hold effects, and no source")

        slow = "for i = 1, 3e6 do end return #redis.call('xrange', 's', '-', '+')"
        for words in (("MULTI",), ("XADD", "s", "*", "a", 1), ("EVAL", slow, 0)):
            ours.ask(*words)
        equal(ours.ask("EXEC")[2:], (b":1",))
        subscriber.ask("SUBSCRIBE", "events")
        equal(ours.ask("EVAL", "redis.call('publish', 'events', 'done') return 7", 0), b":7")
        equal(subscriber.answer(), array("message", "events", "done"))


@check(["mixed"], alone="it tests the default election timeout")
def redis_scripts_on_one_key_all_make_progress(engine):
    """Fifty clients on all nodes compete with each other and with plain writes."""
    script = "local n = (redis.call('get', 'n') or 0) + 1 redis.call('set', 'n', n, 'ex', 999) "
    script += "redis.call('xadd', 'log', '*', math.random(), redis.call('pttl', 'n')) return n"
    with ManagedCluster(engine).up() as cluster:
        # Leader balancing would change the term too.
        cluster.run("host", "pause")
        leader, finished = cluster.leader(100), threading.Event()
        terms = [node["term"] for node in cluster.status(100)]

        def scripted(number):
            with Line(cluster.hosts[number % 3].resp_port, 60) as line:
                return [line.ask("EVAL", script, 0) for _ in range(10)]

        def plain():
            with Line(leader.resp_port, 60) as line:
                return [line.ask("INCR", "n") for _ in range(200_000) if not finished.is_set()]

        with ThreadPoolExecutor(54) as pool:
            writers = [pool.submit(plain) for _ in range(4)]
            try:
                replies = sum(pool.map(scripted, range(50)), [])
            finally:
                finished.set()
            replies += sum((writer.result() for writer in writers), [])
        equal(set(replies) ^ {b":%d" % (number + 1) for number in range(len(replies))}, set())
        with Line(leader.resp_port, 60) as line:
            equal(line.ask("XLEN", "log"), b":500")
            require(b"CPU time" in line.ask("EVAL", BACKTRACKING, 0), "the script must reach its time limit")
        equal([node["term"] for node in cluster.status(100)], terms)
        cluster.run("group", "check", "--gid", "100")


@check(["rocksdb"])
def redis_scripts_have_the_callers_permissions(engine):
    with SecureHosts(engine, 2, replicas=1, mode="proxy").up() as cluster:
        cluster.add_user("app", "--read", "{t}a", "--write", "{t}a")
        cluster.enable()
        for gid in (100, 101):
            client = Redis(cluster, "app", cluster.group(gid)[0])
            equal(client("EVAL", "return 1", 0), 1)
            for call, reply in [
                ("'set', KEYS[1], 1", "OK"),
                ("'get', '{t}b'", "NOPERM"),
                ("'sunionstore', KEYS[1], '{t}b'", "NOPERM"),
                ("'keys', '{t}*'", "NOPERM"),
                ("'publish', 'other', 1", "NOPERM"),
                ("'get', 'other'", "CROSSSLOT"),
                ("'flushall'", "not allowed"),
            ]:
                found = client("EVAL", f"return redis.call({call})", 1, "{t}a")
                require(reply in str(found), f"{call}: {found}")


@check(["rocksdb"])
def redis_permission_errors_lose_no_element(engine):
    with SecureHosts(engine).up() as cluster:
        cluster.add_user("app", "--read-write", "{db0}own", "--read", "{db0}in", "--write", "{db0}out")
        cluster.enable()
        client = Redis(cluster, "app")
        client.pipeline(["RPUSH", "own", "a", "b"], ["SADD", "own:set", "a"])
        for words in [
            ("EVAL", "return 1", 1, "forbidden"),
            ("EVAL", "redis.call('rpush', KEYS[2], redis.call('lpop', KEYS[1]))", 2, "own", "forbidden"),
            ("EVAL", "redis.pcall('rpush', KEYS[2], redis.call('lpop', KEYS[1]))", 2, "own", "in"),
            ("EVAL", "redis.call('rpush', 'undeclared', redis.call('lpop', 'own'))", 0),
            ("EVAL", "redis.call('publish', 'channel', redis.call('lpop', 'own'))", 0),
            ("ZADD", "out:z", "XX", "incr", 0, "m"),
            ("LMOVE", "out", "own", "LEFT", "LEFT"),
            ("SMOVE", "own:set", "in", "a"),
        ]:
            require("NOPERM" in str(found := client(*words)), f"{words}: {found}")
        equal(client("EVAL", "return redis.call('llen', KEYS[1]) + redis.call('llen', KEYS[2])", 2, "own", "in"), 2)
        allowed = ["ZADD out:z GT 1 incr", "LMOVE own out LEFT LEFT", "BRPOPLPUSH own out 0", "SMOVE own:set out:set a"]
        equal(client.pipeline(*map(str.split, allowed)), [1, b"a", b"b", 1])
