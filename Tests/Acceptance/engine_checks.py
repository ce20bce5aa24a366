"""Checks of what the engines promise to a running cluster: native movement, copies, conversion."""

import contextlib
import json
import os
import random
import re
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from browser_checks import pages
from checks import check
from harness import PROGRAM, ROOT, Cluster, Unsupported, built, own_mounts, require, wait_for
from rpc import Kv, Refused, Session

FORMS = {"rocksdb": "rocksdb-batches-1", "lmdb": "portable-1", "sqlite": "portable-1"}
OTHER = {"rocksdb": "lmdb", "lmdb": "sqlite", "sqlite": "rocksdb"}


def flotilla(*arguments):
    done = subprocess.run([PROGRAM, *arguments], capture_output=True, timeout=120, stdin=subprocess.DEVNULL)
    return done.returncode, done.stdout.decode(errors="replace"), done.stderr.decode(errors="replace")


@check()
def a_member_that_missed_moves_catches_up(engine):
    with Cluster(engine, shards=4).up() as cluster:
        keys = {f"key{number}": f"value{number}" for number in range(400)}
        cluster.put_many(list(keys.items()))
        leader = cluster.leader(101)
        absent = next(node for node in cluster.group(101) if node is not leader)
        absent.kill()
        for shard in range(4):
            cluster.move(shard, 101)
        cluster.wait_settled(120)
        keys |= {f"later{number}": "x" for number in range(200)}
        cluster.put_many([(key, value) for key, value in keys.items() if key.startswith("later")])
        if engine != "rocksdb":
            # What it keeps for the other one is lost with its process: then it takes a snapshot.
            leader.kill()
            leader.start()
        absent.start()
        wait_for("the member to have noticed", lambda: "apply is paused until" in absent.log_text(), 60)
        cluster.wait_replicas_agree(101)
        # It can lead again: the other follower goes, and this one is needed for every write.
        other = next(node for node in cluster.group(101) if node not in (leader, absent))
        other.kill()
        cluster.put_many([("with-two", "y")])
        keys["with-two"] = "y"
        other.start()
        require(cluster.contents() == keys, "contents differ")


@check(["rocksdb", "lmdb", "sqlite"], on_disk=True)
def families_move_in_the_engines_own_form(engine):
    with Cluster(engine, shards=2, retain=200).up() as cluster:
        keys = [(f"key{number}", "x" * 500) for number in range(500)]
        cluster.put_many(keys)
        cluster.wait_replicas_agree(100)
        follower = next(node for node in cluster.group(100) if node is not cluster.leader(100))
        follower.kill()
        for _ in range(4):
            cluster.put_many(keys)
        follower.start()
        form = FORMS[engine]
        wait_for("a snapshot in the engine's form", lambda: f"({form})" in follower.log_text(), 60)
        for shard, gid in enumerate(cluster.owners()):
            cluster.move(shard, 101 if gid == 100 else 100)
        cluster.wait_settled(60)
        logs = "".join(node.log_text() for node in cluster.nodes)
        require(f"form={form}" in logs, f"no shard was staged as {form}")
        require(len(cluster.contents()) == len(keys), "keys are missing")


@check(["rocksdb", "lmdb", "sqlite"])
def a_node_changes_its_engine(engine):
    other = OTHER[engine]
    with Cluster(engine, groups=(100,), shards=4).up() as cluster:
        keys = {f"key{number}": f"value{number}" for number in range(300)}
        cluster.put_many(list(keys.items()))
        node = cluster.group(100)[1]
        code, _, err = flotilla("snapshot", "convert", "--from", node.directory, "--to", node.directory + "-x",
                                "--engine", other)
        require(code == 69 and "in use" in err, f"a running node was converted: {code} {err}")
        node.kill()
        old, new = node.directory, node.directory + "-" + other
        code, out, err = flotilla("snapshot", "convert", "--from", old, "--to", new, "--engine", other)
        require(code == 0 and "content hashes agree" in out, f"convert: exit {code}: {err}")
        node.directory, node.engine = new, other
        node.start()
        cluster.wait_replicas_agree(100)
        row = next(row for row in cluster.status(100) if row["address"] == node.address)
        require(row["engine"] == other, f"the node runs on {row['engine']}")
        require(cluster.contents() == keys, "contents differ")
        node.kill()
        node.directory, node.engine = old, engine
        node.start()
        require(node.process.wait(timeout=60) != 0, "a server started on a directory that was converted")
        node.wait_for_log(f"was converted to {new}")
        code, _, err = flotilla("snapshot", "convert", "--from", new, "--to", old, "--engine", engine)
        require(code == 1 and "not empty" in err, f"converted over a directory: {code} {err}")
        code, _, err = flotilla("snapshot", "convert", "--from", new, "--to", new + "-y", "--engine", "rockdb")
        require(code == 64 and "rocksdb, lmdb or sqlite" in err, f"{code} {err}")
        node.process = None


@check(["rocksdb", "lmdb", "sqlite"])
def no_server_runs_on_a_copy(engine):
    with Cluster(engine, groups=(100,), shards=2).up() as cluster:
        cluster.put_many([("a", "1")])
        node = cluster.group(100)[2]
        node.kill()
        copy = node.directory + "-copy"
        code, out, err = flotilla("snapshot", "checkpoint", "--from", node.directory, "--to", copy)
        require(code == 0 and "a copy of node 2 of group 100" in out, f"checkpoint: exit {code}: {err}")
        original, node.directory = node.directory, copy
        node.start()
        require(node.process.wait(timeout=60) != 0, "a server started on a copy")
        node.wait_for_log("is a copy of node 2 of group 100")
        node.process = None
        node.directory = original
        node.start()
        cluster.wait_replicas_agree(100)
        require(os.path.exists(os.path.join(copy, "engine", "COPY")), "the copy's engine is not marked")


@check(["rocksdb", "lmdb", "sqlite"], slow="it fills a disk")
def a_full_disk_refuses_puts_and_takes_deletes(engine):
    own_mounts()
    with Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=1) as cluster:
        node = cluster.group(100)[0]
        os.mkdir(node.directory)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=250m", "tmpfs", node.directory], check=True)
        try:
            cluster.up()
            value = random.Random(7).randbytes(500_000).hex()  # does not compress to much less than it is
            stored, client = 0, Kv(node.address)
            with contextlib.suppress(Refused):
                while stored < 400:
                    client.put(b"key%d" % stored, value.encode(), Session(), 1)
                    stored += 1
            for number in range(stored, 401):
                code, _, err = cluster.cli("kv", "put", f"key{number}", "-", stdin=value.encode(), timeout=90)
                if code != 0:
                    break
                stored += 1
            require(code == 1 and "nearly full" in err, f"after {stored} values: exit {code}: {err}")
            require(stored > 10, f"only {stored} values of 1 MB found room in 250 MiB")
            require(cluster.get("key0") == value and cluster.get(f"key{stored - 1}") == value, "a value is lost")
            deletes = "".join(f"delete key{number}\n" for number in range(stored)).encode()
            cluster.run("kv", "batch", "--in-order", stdin=deletes, timeout=180)
            require(cluster.contents() == {}, "keys remain after the deletes")

            def takes_again():
                return cluster.cli("kv", "put", "after", "room", timeout=90)[0] == 0
            wait_for("room again after the deletes", takes_again, 120, 1)
            node.kill()
            node.start()
            cluster.ready()
            require(cluster.get("after") == "room" and cluster.get("key0") is None, "contents differ")
        finally:
            node.kill()
            subprocess.run(["umount", node.directory], check=False)


@check(["rocksdb", "lmdb", "sqlite"], slow="it fills a disk", builds=["test-tool"])
def engine_out_of_space(engine):
    """A small file system of its own fills up: "no space", nothing synced is lost, and once there is room it goes on."""
    writer = built("test-tool")
    namespace = ["unshare", "--mount"] + ([] if os.geteuid() == 0 else ["--map-root-user"])
    with tempfile.TemporaryDirectory(prefix="flotilla-accept-") as place:
        # RocksDB keeps 68 MiB free for flushes.
        mount = f"mount -t tmpfs -o size={148 if engine == 'rocksdb' else 128}m none {place}"
        if subprocess.run(namespace + ["sh", "-c", mount], capture_output=True).returncode != 0:
            raise Unsupported("a tmpfs can't be mounted here; run it as root, or where users may make namespaces")
        script = (
            f"{mount} && mkdir {place}/engine && head -c 24000000 /dev/zero > {place}/ballast && "
            f"head -c 24000000 /dev/zero > {place}/ballast2 && "
            f"exec {writer} engine fill {engine} {place}/engine 1 {place}/ballast")
        done = subprocess.run(
            namespace + ["sh", "-c", script], capture_output=True, timeout=300,
            env=dict(os.environ, SWIFT_BACKTRACE="enable=no"))
        answer = done.stdout.decode(errors="replace").strip() or done.stderr.decode(errors="replace").strip()[-300:]
        is_right = done.returncode == 0 and answer.startswith("right")
        require(is_right, f"exit {done.returncode}: {answer}")


@check(["all"], slow="it runs every benchmark", on_disk=True)
def the_engine_benchmark_runs(engine):
    """Only that it runs: its figures on a loaded machine mean nothing."""
    done = subprocess.run(
        [os.path.join(ROOT, "scripts", "bench"), "engines", "--quick"], capture_output=True, timeout=600,
        stdin=subprocess.DEVNULL)
    require(done.returncode == 0, f"exit {done.returncode}: {done.stderr.decode(errors='replace')[-500:]}")
    with tempfile.TemporaryDirectory(prefix="flotilla-accept-") as place:
        report = os.path.join(place, "report.html")
        code, out, err = flotilla(
            "bench", "engines", "--raw", "--work", "write,get,transfer", "--batch", "1", "--keys", "1000", "--rounds", "1",
            "--seconds", "0.02", "-w", "json", "--html", report)
        require(code == 0, f"exit {code}: {err}")
        text = json.dumps(json.loads(out))
        for word in ("rocksdb", "lmdb", "sqlite", "raw"):
            require(word in text, f"{word} is not in the JSON")
        with open(report) as file:
            page = file.read()
        require("<svg" in page and "http" not in page.replace("http-equiv", ""), "the report is not self-contained")
        code, _, err = flotilla("bench", "engines", "--engines", "rockdb")
        require(code == 64 and "rocksdb" in err, f"a mistyped engine: {code} {err}")
        with open(os.path.join(place, "something"), "w"):
            pass
        code, _, err = flotilla("bench", "engines", "--work", "get", "--directory", place)
        require(code != 0 and "empty" in err, f"a directory that is in use: {code} {err}")


BRIEF_BENCHMARK: list[str] = ["bench", "engines", "--batch=4", "--rounds=2", "--seconds=0.01"]


@check(["all"], slow="it starts a host for each engine")
def engine_benchmark_ranks_hosts_and_compacted_files(engine: str) -> None:
    with tempfile.TemporaryDirectory(prefix="flotilla-accept-") as place:
        def summary(*flags: str) -> dict[str, list[float]]:
            code, out, err = flotilla("bench", "engines", "--rounds=1", f"--directory={place}", "-w", "json", *flags)
            require(code == 0 and not os.listdir(place), f"exit {code}, or files remain: {err}")
            return {row["measure"]: [entry["estimate"]["value"] for entry in row["ranking"]["entries"]]
                    for row in json.loads(out)["summary"]}

        # The rows take 2.6 MiB.
        sizes = summary("--work=get", "--keys=10000", "--seconds=0.01")["Disk space"]
        require(len(sizes) == 3 and max(sizes) < 3.5, f"not compacted: {sizes}")
        ranked = summary("--cluster", "--work=ycsb-a", "--keys=1000", "--seconds=0.5", "--threads=2")
        require(len(ranked["Mixed throughput"]) == len(ranked["Mixed p99"]) == 3, f"{ranked}")


def file_contents(directory: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@check(["all"], slow="it runs in a browser")
def engine_benchmark_reports_on_a_backup(engine: str) -> None:
    source = Path(ROOT, "Tests/Fixtures/archive-3-users/backup")
    with tempfile.TemporaryDirectory(prefix="flotilla-accept-") as place:
        page, baseline, work = (Path(place, name) for name in ("report.html", "baseline.json", "work"))
        run = [*BRIEF_BENCHMARK, f"--from={source}", f"--directory={work}"]
        code, out, err = flotilla(*run, "--work=get", "-w", "json")
        require(code == 0 and "1/1 get" in err, f"exit {code}, or no progress: {err}")
        baseline.write_text(out)
        code, out, err = flotilla(
            *run, "--work=get,get-cold,transfer,log-apply,read-while-writing,ycsb-a,queue", "--cache-size=32",
            f"--baseline={baseline}", f"--html={page}")
        require(code == 0 and re.search("^RESULT", out, re.M) and not work.exists(), f"exit {code}: {out}{err}")
        require("differs in cache: 256 MiB, now 32 MiB" in err, f"no warning about the baseline: {err}")
        with pages()[0].Browser() as browser:
            browser.navigate(page.as_uri())
            browser.wait_for("document.readyState === 'complete' && !!document.querySelector('polyline')", 120)
            summary = browser.evaluate("document.querySelector('table').innerText")
            for measure in ("Write throughput", "Read p99", "Disk space", "Migration time"):
                require(measure in summary, f"the first table lacks {measure}: {summary}")
            text = browser.evaluate("document.body.innerText")
            require("Compared with the baseline" in text and "fsync" in text, f"the page is incomplete: {text}")
            require(not browser.errors and not browser.failed_requests, f"{browser.errors} {browser.failed_requests}")

        # A background job inherits an ignored SIGINT.
        endless = ["env", "--default-signal=INT", PROGRAM, *run, "--work=get", "--seconds=600"]
        with subprocess.Popen(endless, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            try:
                wait_for("the last engine's files", lambda: list(work.glob("*/sqlite/engine")), 120)
                modes = [path.stat().st_mode & 0o777 for path in work.iterdir()]
                process.send_signal(signal.SIGINT)
                code = process.wait(120)
            finally:
                process.terminate()
        require(modes == [0o700] and code == 130 and not work.exists(), f"modes {modes}, exit {code}, or files remain")


@check(["lmdb"])
def engine_benchmark_protects_a_nodes_data(engine: str) -> None:
    with Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=2, resp=True).up() as cluster:
        node = cluster.group(100)[0]
        source, work = Path(node.directory), Path(cluster.path, "work")

        def run(expected_code: int, expected_text: str) -> None:
            code, out, err = flotilla(*BRIEF_BENCHMARK, "--work=get", f"--from={source}", f"--directory={work}")
            require(code == expected_code and expected_text in out + err, f"exit {code}: {out}{err}")
            require("secret" not in out + err and b"secret".hex() not in out + err, f"data is shown: {out}{err}")
            require(not work.exists(), "temporary files remain")

        run(69, "is in use")
        node.kill(signal.SIGTERM)
        run(1, "holds no keys")
        node.start()
        wait_for("a put", lambda: cluster.cli("kv", "put", "secret-key", "secret-value")[0] == 0)
        hset = ["redis-cli", "-p", str(node.resp_port), "HSET", "secret-hash", "a", "1", "b", "2", "c", "3"]
        wait_for("a hash", lambda: subprocess.run(hset, capture_output=True, timeout=60).stdout.strip().isdigit())
        node.kill(signal.SIGTERM)
        before = file_contents(source)
        run(0, "directory, 5 of 5 rows")
        require(file_contents(source) == before, "the source changed")
        data = source / "engine/data.mdb"
        data.write_bytes(before[data].replace(b"secret-value", b"secret-VALUE"))
        run(2, "is damaged")


# Of a put in a batch of 32, without what the network needs: 2.8, 2.5 and 7.3 were counted, and libraries differ a little.
ALLOCATIONS = {"rocksdb": 3.7, "lmdb": 3.4, "sqlite": 9.0}


@check(["rocksdb", "lmdb", "sqlite"], builds=["test-tool"])
def a_put_allocates_no_more_than_it_did(engine):
    """Times differ from machine to machine; allocations don't."""
    compiler = shutil.which("cc") or shutil.which("clang")
    if compiler is None:
        raise Unsupported("counting allocations needs a C compiler")
    with tempfile.TemporaryDirectory(prefix="flotilla-accept-") as path:
        counter = os.path.join(path, "counter.so")
        source = os.path.join(ROOT, "scripts", "benchmarks", "allocation-counter.c")
        subprocess.run([compiler, "-O2", "-shared", "-fPIC", "-fno-builtin", "-o", counter, source], check=True)
        done = subprocess.run(
            [built("test-tool"), "write-cost", engine, "20000"], capture_output=True, timeout=120,
            env=dict(os.environ, LD_PRELOAD=counter, TMPDIR=path))
        require(done.returncode == 0, f"exit {done.returncode}: {done.stderr.decode()[-300:]}")
        figures = json.loads(done.stdout)
        print(f"   {figures}")
        require(figures["allocations"] <= ALLOCATIONS[engine], f"{figures['allocations']:.2f} allocations for a put")


# Likewise, with the making of its command: 26,400 and 38,300 were counted. LMDB maps more than valgrind has addresses for.
# About 2,200 of RocksDB's are the software CRC of Debian's build.
INSTRUCTIONS = {"rocksdb": 28_000, "sqlite": 44_000}


@check(list(INSTRUCTIONS), builds=["test-tool"], slow="valgrind takes 7 s")
def a_put_takes_no_more_instructions_than_it_did(engine):
    if not shutil.which("valgrind") or not shutil.which("strip"):
        raise Unsupported("counting instructions needs valgrind and strip")
    with tempfile.TemporaryDirectory(prefix="flotilla-accept-") as path:
        # valgrind 3.19 gives up at Swift's debug information.
        program = os.path.join(path, "test-tool")
        subprocess.run(["strip", "-o", program, built("test-tool")], check=True)

        def count(writes):
            done = subprocess.run(
                ["valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null", program, "write-cost", engine, str(writes)],
                capture_output=True, text=True, timeout=300, env=dict(os.environ, TMPDIR=path))
            found = re.search(r"I\s+refs:\s+([\d,]+)", done.stderr)
            require(done.returncode == 0 and found, f"exit {done.returncode}: {done.stderr[-300:]}")
            return int(found[1].replace(",", ""))

        # Starting and ending cost both the same.
        each = (count(12_000) - count(4_000)) // 8_000
        print(f"   {each} instructions for a put")
        require(each <= INSTRUCTIONS[engine], f"{each} instructions for a put")
