"""`kv export`, `kv import`, and steps of `kv txn` that cover only part of a prefix."""

import json
import subprocess

from checks import check
from collection_tool_checks import EXPIRY, TYPES, WRITES, contents
from harness import MIXED, require
from managed_cluster import one_host
from redis_checks import Line, redis_server
from redis_mode_checks import equal


@check(MIXED)
def export_and_dump_import_exactly(engine):
    def small(shards):
        return one_host(engine, shards=shards).up()

    def exported(cluster):
        return sorted(cluster.run("kv", "export").splitlines())

    with small(1) as source, small(4) as target:
        source.put_many([(f"{{t}}{number}", f"={number}") for number in range(4_200)])
        source.run("kv", "put", "{t}binary", "-", stdin=bytes(range(256)))
        source.run("kv", "put", "{t}ttl", "", "--ttl", "1h")
        expected = exported(source)
        require(len(expected) == 4_202 and json.loads(expected[-1])["endMs"] > 0, f"{expected[-2:]}")
        files = [source.run("kv", "export", "--format", form) for form in ("json", "csv")]
        _, directory = source.host.stop()
        files += [source.run("snapshot", "dump", directory, "--format", form) for form in ("json", "csv")]

        code, _, error = target.cli("kv", "import", "-", stdin=files[0] + b"{")
        require(code == 1 and "line 4203" in error and not exported(target), f"a bad last line: {code} {error}")
        for index, file in enumerate(files):
            target.run("kv", "import", "-", stdin=file)
            require(exported(target) == expected, f"file {index} was imported differently")
            for deleted, remains in ((b"4096\n", True), (b"106\n", False)):
                _, output, error = target.cli("kv", "txn", stdin=b"delete-all {t}\n")
                require(output == deleted and ("more keys remain" in error) == remains, f"{output} {error}")

        rows = "".join(f"k{number % 3},{number}{'x' * 600_000}\n" for number in range(6))
        target.run("kv", "import", "-", stdin=f"key,value\n{rows}".encode())
        require([value[0] for value in target.contents().values()] == list("345"), "an earlier record won")


@check(["lmdb"])
def standalone_dumps_round_trip_in_every_format(engine):
    with one_host(engine, shards=2, flags=["--resp-flush"]).up() as cluster:
        port = cluster.host.resp_port
        line = Line(port, timeout=60)
        expiries = [["PEXPIREAT", key, EXPIRY] for key in TYPES]
        for words in [*WRITES, *expiries, ["SELECT", 12], ["SET", b"\xff\n", "=2+3"]]:
            require(line.ask(*words)[:1] != b"-", f"{words[:2]} failed")
        cluster.run("kv", "put", "native", "v")

        def state(line):
            line.ask("SELECT", 12)
            formula = line.ask("GET", b"\xff\n")
            line.ask("SELECT", 0)
            return formula, contents(line), [line.ask("PEXPIRETIME", key) for key in TYPES]

        expected, backup = state(line), f"{cluster.path}/backup"
        cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", backup)
        dump = ["snapshot", "dump", backup, "--format"]
        for form in (["json"], ["csv"], ["csv", "--hex"]):
            equal(line.ask("FLUSHALL"), b"+OK")
            cluster.run("kv", "import", "-", stdin=cluster.run(*dump, *form))
            require(state(line) == expected, f"{form} was imported differently")

        require("--redis-db 0" in cluster.cli("snapshot", "keys", backup, "--prefix=hash")[2], "the hint is missing")
        require("give --redis-db all" in cluster.cli(*dump, "resp")[2], "a dump with {db0} keys must suggest the flag")
        require("needs --format resp" in cluster.cli(*dump, "csv", "--standalone")[2], "CSV must refuse the flag")
        code, commands, error = cluster.cli(*dump, "resp", "--standalone")
        require(code == 0 and "skipped 1 key " in error, f"exit {code}: {error}")
        equal(line.ask("FLUSHALL"), b"+OK")
        with redis_server(cluster.path, clustered=False) as redis_port:
            for target in (port, redis_port):
                pipe = ["redis-cli", "-p", str(target), "--pipe"]
                done = subprocess.run(pipe, input=commands, check=False, capture_output=True, timeout=120)
                require(done.returncode == 0, f"{'Flotilla' if target == port else 'Redis'}: {done.stderr}")
                with Line(target, timeout=60) as loaded:
                    equal(state(loaded), expected)

        for header, value, is_old in [(b"key,value,shard", "C:d", True), (b"key,value,shard,ttl", "C:\\x64", False)]:
            code, _, error = cluster.cli("kv", "import", "-", stdin=header + b"\npath,C:\\x64,1\n")
            require(code == 0 and ("old `snapshot dump`" in error) == is_old, f"exit {code}: {error}")
            equal(json.loads(cluster.run("kv", "export", "--prefix", "path"))["value"], value)
