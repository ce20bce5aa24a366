"""`kv import --from` against real Redis servers, and the way back."""

import contextlib
import json
import os
import socket
import subprocess
from pathlib import Path

from checks import check
from collection_tool_checks import ODD, WRITES
from harness import free_ports, require, wait_for
from managed_cluster import one_host
from redis_application_checks import started
from redis_checks import Line
from redis_differential_checks import standalone_redis
from redis_mode_checks import equal

DAY = 86_400_000
OVERSIZED = bytes((8 << 20) + 1)
# Each of these collections exceeds 1 MiB, so it is read in pages.
MEMBERS = [b"%04d" % number * 500 for number in range(600)]
PAIRS = [word for pair in enumerate(MEMBERS) for word in pair]
DATA = [
    *WRITES,
    ["MSET", *(word for number in range(600) for word in (number, number)), "", "empty key", *ODD[:3], ""],
    ["SET", "big:string", b"".join(MEMBERS)],
    ["RPUSH", "big:list", *MEMBERS],
    ["SADD", "big:set", *MEMBERS],
    ["HSET", "big:hash", *PAIRS],
    ["ZADD", "big:zset", *PAIRS],
    *(["XADD", "big:stream", f"1-{number}", "field", member] for number, member in enumerate(MEMBERS)),
    ["XGROUP", "CREATE", "big:stream", "g", 0],
    ["XREADGROUP", "GROUP", "g", "c", "COUNT", 500, "STREAMS", "big:stream", ">"],
    ["XGROUP", "CREATE", "empty", "g", 0, "MKSTREAM"],
    ["XGROUP", "CREATECONSUMER", "empty", "g", "idle"],
    ["PFADD", "visitors", *range(100)],
    *(["PEXPIRE", key, DAY] for key in ("string", "hash", "big:list")),
]
READS = {
    b"+string": ["GET ?"],
    b"+list": ["LRANGE ? 0 -1"],
    b"+set": ["SMEMBERS ?"],
    b"+hash": ["HGETALL ?"],
    b"+zset": ["ZRANGE ? 0 -1 WITHSCORES"],
    b"+stream": ["XRANGE ? - +", "XINFO GROUPS ?", "XPENDING ? g"],
}


def execute(line, *commands):
    for words in commands:
        require((reply := line.ask(*words))[:1] != b"-", f"{words!r:.80}: {reply!r:.200}")


def describe(line, key):
    kind, ttl = line.pipeline(["TYPE", key], ["PTTL", key])
    replies = line.pipeline(*([key if word == "?" else word for word in text.split()] for text in READS[kind]))
    if kind == b"+hash":
        replies = sorted(zip(replies[0][1::2], replies[0][2::2], strict=True))
    return key, round(int(ttl[1:]) / DAY, 1), set(replies[0]) if kind == b"+set" else replies


def require_same_data(found, expected):
    keys = set(expected.ask("KEYS", "*")[1:])
    equal(set(found.ask("KEYS", "*")[1:]) ^ keys, set())
    for key in keys:
        equal(describe(found, key[1:]), describe(expected, key[1:]))


@contextlib.contextmanager
def target(engine, mode="standalone"):
    with (
        one_host(engine, shards=2, mode=mode).up() as cluster,
        Line(cluster.host.resp_port, 60) as line,
    ):
        yield cluster, line


def run_import(cluster, source, *flags, code=0):
    """`source` is a port or a URL. Returns the summary, or the error if the import stopped."""
    url = source if isinstance(source, str) else f"redis://127.0.0.1:{source}"
    found, out, err = cluster.cli("kv", "import", "--from", url, "-w", "json", "--timeout=60", *flags, timeout=300)
    require(found == code, f"exit {found} instead of {code}: {err} {out!r:.600}")
    require("secret" not in err, f"the password was printed: {err}")
    return json.loads(out) if out else err


def listed(summary):
    return sorted(problem["key"][:20] for problem in summary["problems"])


@check(["rocksdb"])
def redis_import_copies_verifies_and_moves_back(engine):
    with target(engine) as (cluster, ours), standalone_redis(cluster.path) as port, Line(port, 60) as theirs:
        execute(theirs, ["SELECT", 3], ["SET", "string", "three"], ["SELECT", 0], *DATA)
        execute(theirs, ["XCLAIM", "stream", "g", "c", 0, 1, "IDLE", DAY, "RETRYCOUNT", 7], ["XDEL", "stream", 1])
        require("--redis-db all" in run_import(cluster, port, code=1), "several databases must be refused")
        total = run_import(cluster, port, "--standalone", "--dry-run")["records"]
        equal((total - 1, cluster.contents()), (int(theirs.ask("DBSIZE")[1:]), {}))

        # Without XPENDING, the import stops in the middle of a stream.
        execute(theirs, ["ACL", "SETUSER", "default", "-xpending"])
        require("safe to repeat" in run_import(cluster, port, "--standalone", code=1), "the import must stop")
        execute(theirs, ["ACL", "SETUSER", "default", "+xpending"])
        execute(ours, ["RPUSH", "big:list", "stale"], ["SET", "set", "another type", "PX", DAY])
        summary = run_import(cluster, port, "--redis-db=all", "--verify")
        equal((summary["imported"], summary["verified"], cluster.get("{db3}string")), (total, total, "three"))
        require("is a Flotilla node" in run_import(cluster, cluster.host.resp_port, "--standalone", code=1),
                "the cluster must not be its own source")
        require_same_data(ours, theirs)
        _, (_, entry, consumer, idle, deliveries) = ours.ask("XPENDING", "stream", "g", "-", "+", 9)
        equal((entry, consumer, round(int(idle[1:]) / DAY, 1), deliveries), (b"$1-0", b"$c", 1, b":7"))

        changes = [
            ["DEL", "1"], ["SET", "2", "x"], ["PERSIST", "hash"], ["PEXPIRE", "string", 2 * DAY],
            ["RPOPLPUSH", "big:list", "big:list"], ["ZINCRBY", "zset", 1, ""], ["XACK", "stream", "g", 1],
            ["SADD", "big:set", "x"],
        ]
        execute(ours, *changes)
        summary = run_import(cluster, port, "--standalone", "--verify", "--dry-run", code=2)
        equal(listed(summary), sorted(words[1] for words in changes))

        execute(theirs, ["FLUSHALL"])
        cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", f"{cluster.path}/final")
        dump = cluster.run("snapshot", "dump", f"{cluster.path}/final", "--format", "resp", "--standalone")
        subprocess.check_output(["redis-cli", "-p", str(port), "--pipe"], input=dump, timeout=120)
        require_same_data(theirs, ours)
        run_import(cluster, port, "--standalone", "--verify", "--dry-run")


@check(["rocksdb"])
def redis_import_of_an_rdb_file_lists_keys_that_do_not_fit(engine):
    with target(engine, "proxy") as (cluster, _):
        with standalone_redis(cluster.path) as port, Line(port, 60) as theirs:
            execute(theirs, ["MSET", "fits", 1, "", 1, "k" * 20_000, 1, "string", OVERSIZED])
            execute(theirs, ["HSET", "hash", bytes(5 << 20), bytes(5 << 20)])
            execute(theirs, ["RPUSH", "list", *range(20), OVERSIZED, OVERSIZED], ["SAVE"])
        with standalone_redis(cluster.path) as port, Line(port, 60) as theirs:
            wait_for("the RDB file to load", lambda: theirs.ask("DBSIZE") == b":6")
            for flags, stored in (["--dry-run"], {}), (["--verify"], {"fits": "1"}):
                equal(listed(run_import(cluster, port, *flags, code=1)), ["", "hash", "k" * 20, "list", "string"])
                equal(cluster.contents(), stored)
            execute(theirs, ["FLUSHALL"], ["SET", "brief", 1, "EX", 500])
            equal(listed(run_import(cluster, port, "--verify", "--dry-run", "--timeout=600", code=2)), ["brief"])
            notes = cluster.cli("kv", "import", "--from", f"redis://127.0.0.1:{port}", "--timeout=60")[2]
            require("already has keys" in notes and "--redis-db" not in notes, notes)
            execute(theirs, ["REPLICAOF", "127.0.0.1", *free_ports(1)])
            require("without its primary" in run_import(cluster, port, code=69), "a stale replica must be refused")
        require("secret" not in cluster.cli("kv", "import", "valkey://:secret@localhost")[2], "a password was printed")
        require("cannot connect" in run_import(cluster, port, code=69), "a stopped server must be reported")
        with socket.create_server(("127.0.0.1", 0)) as silent:
            run_import(cluster, silent.getsockname()[1], "--timeout=0.2", code=69)


@check(["rocksdb"])
def redis_import_logs_in_over_tls(engine):
    with target(engine, "proxy") as (cluster, ours):
        certs, password, (tls_port,) = f"{cluster.path}/redis", Path(cluster.path, "password"), free_ports(1)
        for words in ["create-ca"], ["create-node", "localhost"], ["create-client", "mover"]:
            cluster.run("cert", *words, "--certs-dir", certs)
        password.write_text("secret@1\n")
        options = ["--tls-port", str(tls_port), "--tls-ca-cert-file", f"{certs}/ca.crt"]
        options += ["--tls-cert-file", f"{certs}/node.crt", "--tls-key-file", f"{certs}/node.key"]
        with standalone_redis(cluster.path, *options) as port, Line(port, 60) as theirs:
            execute(theirs, ["SET", "other", 1], ["SELECT", 2], *WRITES, ["CONFIG", "SET", "requirepass", "secret2"])
            execute(theirs, "ACL SETUSER mover on >secret@1 ~* +@read +info +select +cluster|slots -memory".split())
            url, trust = f"rediss://localhost:{tls_port}/2", ["--from-tls-ca", f"{certs}/ca.crt"]
            login = ["--from-user", "mover", "--from-password-file", str(password)]
            login += ["--from-tls-cert", f"{certs}/client.mover.crt", "--from-tls-key", f"{certs}/client.mover.key"]
            for source, flags, code, cause in [
                (port, [], 1, "--from-password-file"),
                (f"redis://:secret3@127.0.0.1:{port}", [], 1, "WRONGPASS"),
                (f"redis://:secret2@127.0.0.1:{port}/x", [], 64, "--from must be"),
                (url, trust, 69, "--from-tls-cert"),
                (url, login, 1, "not signed by"),
                (f"rediss://127.0.0.1:{tls_port}", login + trust, 1, "not valid for the host"),
            ]:
                require(cause in (error := run_import(cluster, source, *flags, code=code)), f"{cause}: {error}")
            run_import(cluster, url, *login, *trust)
            require_same_data(ours, theirs)
            run_import(cluster, f"redis://mover:secret%401@127.0.0.1:{port}/2", "--verify", "--dry-run")


@check(["rocksdb"], waits=True)
def redis_import_reads_every_primary_of_a_cluster(engine):
    with target(engine, "proxy") as (cluster, _), contextlib.ExitStack() as stack:
        ports, lines, buses = [], [], free_ports(2)
        for index, bus in enumerate(buses):
            options = f"--cluster-enabled yes --cluster-port {bus} --cluster-config-file {bus}.conf".split()
            ports.append(stack.enter_context(standalone_redis(cluster.path, *options)))
            lines.append(stack.enter_context(Line(ports[-1], 60)))
            execute(lines[-1], ["CLUSTER", "ADDSLOTSRANGE", 8192 * index, 8192 * index + 8191])
        require("8192 of 16384" in run_import(cluster, ports[0], code=69), "missing slots must be refused")
        execute(lines[0], ["CLUSTER", "MEET", "127.0.0.1", ports[1], buses[1]])
        wait_for("the Redis cluster", lambda: all(b"state:ok" in line.ask("CLUSTER", "INFO") for line in lines))
        for line in lines:
            line.pipeline(*(["SET", number, number] for number in range(500)))
        equal(run_import(cluster, ports[0], "--verify")["verified"], 500)
        equal(cluster.contents(), {str(number): str(number) for number in range(500)})

        # The key b is in slot 3300.
        importing = ["CLUSTER", "SETSLOT", 3300, "IMPORTING", lines[0].ask("CLUSTER", "MYID")[1:]]
        execute(lines[1], importing, ["ASKING"], ["SET", "b", 1])
        require("moved slots" in run_import(cluster, ports[0], code=69), "a migrating slot must stop the import")


@check(["rocksdb"], waits=True)
def sidekiq_finishes_every_job_after_an_import_from_redis(engine):
    with target(engine) as (cluster, ours):
        done, log = Path(cluster.path, "done"), Path(cluster.path, "worker.log")
        worker = ["sidekiq", "-r", "./moved_jobs.rb"]

        def environment(port, side):
            return {**os.environ, "REDIS_URL": f"redis://127.0.0.1:{port}", "DONE_FILE": str(done), "SIDE": side}

        def sizes(line):
            return line.pipeline(["LLEN", "queue:default"], ["ZCARD", "schedule"], ["ZCARD", "retry"])

        with standalone_redis(cluster.path) as port, Line(port, 60) as theirs:
            source = environment(port, "source")
            with started(worker, log, env=source):
                wait_for("failed jobs", lambda: theirs.ask("ZCARD", "retry") == b":20", 300)
            wait_for("the worker to disconnect", lambda: b"connected_clients:1\r" in theirs.ask("INFO", "clients"))
            with started(["ruby", "moved_jobs.rb"], log, env=source) as producer:
                equal(producer.wait(300), 0)
            run_import(cluster, port, "--redis-db=all", "--verify")
        equal(sizes(ours), [b":20"] * 3)
        done.touch()
        with started(worker, log, env=environment(cluster.host.resp_port, "target")):
            wait_for("every job", lambda: len(done.read_text().split()) >= 60, 300)
        equal((sorted(map(int, done.read_text().split())), sizes(ours)), (list(range(60)), [b":0"] * 3))
