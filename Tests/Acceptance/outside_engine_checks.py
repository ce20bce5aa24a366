"""Examples/LevelDB: an engine from another package, compiled against the public API alone."""

import json
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from checks import check
from cluster_fixtures import fixture_cluster, unpack
from docs_checks import run_transcript
from engine_checks import file_contents
from harness import ROOT, Node, Writers, built, free_ports, require
from managed_cluster import ManagedCluster, one_host, two_groups
from managed_host_checks import engines, require_refusal
from sample_checks import compile_sample, run, swiftc

SOURCES = Path(ROOT, "Examples/LevelDB/Sources")
PAIRS = [(f"key{number}", f"value{number}") for number in range(300)]


def compile_example(directory, product):
    flags = ["-I", SOURCES / "CLevelDB", "-I", directory]
    engine = Path(directory, "LevelDBEngine.o")
    swiftc(*flags, "-O", "-module-name", "LevelDBEngine", "-emit-module", "-c", *SOURCES.glob("LevelDBEngine/*.swift"),
           "-o", engine)
    return str(compile_sample(SOURCES / product, directory, *flags, engine))


def output(program, *arguments):
    done = subprocess.run([program, *arguments], capture_output=True, text=True, timeout=240, check=False)
    require(done.returncode == 0, f"{arguments}: exit {done.returncode}: {done.stderr}")
    return done.stdout


def host_format(host):
    return json.loads(Path(host.directory, "HOST").read_text())["format"]


def exercise(program):
    """Runs a LevelDB host beside stock ones. All clients are stock too."""
    with two_groups("mixed", replicas=3) as cluster:
        host = cluster.host
        host.program, host.engine = program, None
        shutil.copytree(Path(ROOT, "Tests/Fixtures/host-directory-2"), host.directory)
        cluster.up()
        cluster.put_many(PAIRS)
        with Writers(cluster, count=2, rest=0.02) as writers:
            for _ in range(2):
                for shard, gid in enumerate(cluster.owners()):
                    cluster.move(shard, 201 - gid)
                host.crash()
                host.start()
                cluster.ready()
        writers.verify()
        cluster.wait_placed(lambda hosts: engines(hosts, host) == {"leveldb"})
        cluster.run("group", "check")
        replica = host.stop()[-1]
        require(host_format(host) == 2, "an earlier release would call the directory damaged")
        files = file_contents(Path(host.directory))
        require(json.loads(output(program, "snapshot", "verify", replica, "-w", "json"))["keys"] > 0, "no keys")
        for options in [(None, []), ("lmdb", ["--convert"])]:
            host.engine, host.flags = options
            require_refusal(host.refusal(), 1, "leveldb, which this program lacks")
        require("leveldb, which" in cluster.cli("snapshot", "inspect", replica)[2], "the engine is not named")
        require(file_contents(Path(host.directory)) == files, "a refusal or the inspector changed files")
        host.start()
        cluster.wait_placed(lambda hosts: engines(hosts, host) == {"lmdb"})
        require(host_format(host) == 1, "an earlier release cannot take over")
        cluster.run("group", "check")

    with one_host("sqlite").up() as cluster, one_host("lmdb") as restored:
        cluster.put_many(PAIRS)
        host, backup = cluster.host, f"{cluster.path}/backup"
        host.kill(signal.SIGTERM)
        host.program, host.engine, host.flags = program, "leveldb", ["--convert", "--engine-option=block_size=8KiB"]
        host.start()
        cluster.wait_placed(lambda hosts: engines(hosts, host) == {"leveldb"})
        cluster.ready()
        cluster.run("group", "compact")
        cluster.backup(backup)
        restored.up(backup=backup).backup(f"{backup}2")
        require(b"equal: 300 keys" in cluster.run("snapshot", "diff", backup, f"{backup}2"), "the restore differs")

    report = output(program, "bench", "engines", "--work=get,transfer", "--keys=1000", "--seconds=0.01", "--rounds=1")
    require("LEVELDB" in report, f"the engine is not ranked: {report}")


def require_version_gate(program):
    """The fixture is a host of release 0.3.0, with a backup."""
    start, other = f"{program} start --engine leveldb", "--data-dir other --listen 127.0.0.1:51051 --join 127.0.0.1:"
    run_transcript(
        f"$ tar -xf '{ROOT}/Tests/Fixtures/host-directory-1-version-4/host.tar.gz'; cp flotilla-host/HOST saved\n"
        "$ refused() { ! timeout 60 \"$@\" 2>error && grep 'leveldb needs cluster version 5' error"
        " || { tail -n 3 error >&2; false; }; }\n"
        f"$ refused {start} --convert; cmp flotilla-host/HOST saved\n"
        f"$ refused {program} snapshot convert --from flotilla-host/replicas/controller-0 --to copy --engine leveldb\n"
        f"$ {start} {other}51051 &\n"
        "$ refused flotilla init --from $PWD/backups --endpoints 127.0.0.1:51051; kill $!; wait; rm -r other\n"
        "$ flotilla start &\n$ flotilla upgrade status --timeout 60\n"
        f"$ refused {start} {other}50051; test ! -e other/HOST\n"
        f"$ flotilla upgrade finalize --timeout 60; kill $!; wait\n$ {start} --convert &\n"
        "$ until grep -qs leveldb flotilla-host/replicas/group-*/FLOTILLA; do sleep 0.2; done\n"
        "$ flotilla kv get hello --timeout 60\nworld")


def require_hand_run_version_gate(program):
    """The fixtures are a controller and a group at cluster version 3."""
    refusal = "leveldb needs cluster version 5"
    with fixture_cluster("lmdb") as old, ManagedCluster("leveldb", hosts=1) as new:
        for archive in Path(ROOT, "Tests/Fixtures/node-directory-5/lmdb").glob("*.tar.gz"):
            unpack(archive, old.path)
        old.up(join=False)
        for gid in (0, 100):
            old.addresses[gid].append(f"127.0.0.1:{free_ports(1)[0]}")
            node = Node(old, gid, 1, "leveldb")
            result = subprocess.run(
                [program, *node.arguments()], capture_output=True, text=True, timeout=60, check=False)
            require(result.returncode != 0 and refusal in result.stderr, result.stderr)
            require(not Path(node.directory).exists(), "the refused node has left a directory")
        new.hosts[0].program = program
        new.start()
        require_refusal(new.cli("init", "--adopt", old.endpoints, "--resp-mode=proxy", "--timeout=60"), 1, refusal)


# test-tool builds EngineConformance.
@check(["leveldb"], builds=["flotilla", "test-tool", "WriteRecorder"], slow="it compiles a program")
def outside_engine_passes_conformance(engine):
    with tempfile.TemporaryDirectory() as directory:
        shutil.copy(built("libWriteRecorder.so"), directory)
        run(compile_example(directory, "conformance"), "3")


@check(["leveldb"], builds=["flotilla"], slow="it compiles a program")
def outside_engine_serves_beside_stock_hosts(engine):
    with tempfile.TemporaryDirectory() as directory:
        program = compile_example(directory, "flotilla-leveldb")
        exercise(program)
        require_version_gate(program)
        require_hand_run_version_gate(program)
