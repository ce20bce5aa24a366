"""Stored formats: this build reads what every release wrote, and marks what older releases must not read."""

import json
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

from checks import check
from cluster_fixtures import PASSWORD, STORE, fixture_cluster, format_in, read_keys, unpack
from docs_checks import run_transcript
from harness import MIXED, PROGRAM, Cluster, preloaded, require

DIRECTORY_FORMAT_OF_ARCHIVE = {1: 4, 2: 5, 3: 6, 4: 7, 5: 8}
SHIFTED_CLOCK = """
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec += %d;
    return result;
}
"""


def small_cluster(engine: str, secure: bool = False) -> Cluster:
    return Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=4, secure=secure)


def require_stored_login(cluster: Cluster) -> None:
    login = {"FLOTILLA_USER": "kim", "FLOTILLA_PASSWORD": PASSWORD}
    cluster.run("kv", "get", "key2", env=login)
    code, _, error = cluster.cli("kv", "put", "key2", "new", env=login)
    require(code == 1 and "permission denied" in error, f"exit {code}: {error}")


def flotilla(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run([PROGRAM, *arguments], capture_output=True, text=True, timeout=60)


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 * (crc & 1))
    return crc ^ 0xFFFFFFFF


@check(MIXED)
def nodes_start_from_every_directory_format(engine: str) -> None:
    fixtures = sorted(STORE.glob(f"node-directory-*/{engine}"))
    require(len(fixtures) >= 2, f"fixtures are missing: {fixtures}")
    for fixture in fixtures:
        expected = json.loads((fixture / "keys.json").read_text())
        with fixture_cluster(engine, secure="users" in expected) as cluster:
            unpack(fixture / "nodes.tar.gz", cluster.path)
            for node in cluster.nodes:
                cluster.run("snapshot", "verify", node.directory)
            cluster.start()
            cluster.ready()
            require(read_keys(cluster) == expected, f"{fixture}: the keys differ")
            if "users" in expected:
                require_stored_login(cluster)
            cluster.run("kv", "cas", "key2", expected["values"]["key2"], "new")


@check(["lmdb"])
def every_archive_format_restores_values_ttls_and_versions(engine: str) -> None:
    fixtures = sorted(keys.parent for keys in STORE.glob("archive-*/keys.json"))
    require(fixtures, "fixtures are missing")
    for fixture in fixtures:
        expected = json.loads((fixture / "keys.json").read_text())
        with small_cluster(engine, secure="users" in expected) as cluster:
            restored = f"{cluster.path}/restored"
            for node in cluster.nodes:
                node.directory = f"{restored}/{Path(node.directory).name}"
            cluster.run(
                "snapshot", "restore", "--from", f"{fixture}/backup", "--out", restored, "--engine", engine,
                "--controllers", cluster.endpoints, "--group", f"100={cluster.addresses[100][0]}")
            cluster.start()
            cluster.ready()
            require(read_keys(cluster) == expected, f"{fixture}: the keys differ after restore --out")
            if "users" in expected:
                require_stored_login(cluster)
            formats = {format_in(Path(node.directory, "FLOTILLA")) for node in cluster.nodes}
            needed = DIRECTORY_FORMAT_OF_ARCHIVE[format_in(fixture / "backup/MANIFEST.json")]
            require(formats == {needed}, f"{fixture} was restored to directory formats {formats}")
        with small_cluster(engine).up() as cluster:
            # A copy, because the restore writes its progress next to the archive.
            snapshot = shutil.copytree(fixture / "snapshot", f"{cluster.path}/snapshot")
            cluster.run("snapshot", "restore", "--from", snapshot, "--into", cluster.endpoints, "--in-place")
            found = read_keys(cluster)
            for part in ("values", "expiring", "collections"):
                require(found.get(part) == expected.get(part), f"{fixture}: {part} differ after restore --into")


@check(["lmdb"])
def current_formats_have_fixtures(engine: str) -> None:
    with small_cluster(engine).up() as cluster:
        cluster.run("upgrade", "finalize")
        cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", f"{cluster.path}/backup")
        directory = format_in(Path(cluster.group(100)[0].directory, "FLOTILLA"))
        archive = format_in(Path(cluster.path, "backup/MANIFEST.json"))
        require(DIRECTORY_FORMAT_OF_ARCHIVE[archive] == directory, f"format {directory} gave archive format {archive}")
        for name in (f"node-directory-{directory}-users", f"archive-{archive}-users"):
            require((STORE / name).exists(), f"no {name}; run scripts/generate fixtures --binary output/flotilla")


@check(["lmdb"])
def format_1_archives_with_ttls_have_a_header_that_cada8d8_rejects(engine: str) -> None:
    with tempfile.TemporaryDirectory() as path:
        unpack(STORE / f"node-directory-4/{engine}/nodes.tar.gz", path)
        for node, group, header_version in (("group-100-0", "group-100", 2), ("controller-0", "controller", 1)):
            archive = Path(path, f"saved-{group}")
            for command in (("save", "--from", f"{path}/{node}", "--out", archive), ("verify", archive)):
                done = flotilla("snapshot", *command)
                require(done.returncode == 0, str(done))
            require(format_in(archive / "MANIFEST.json") == 1, "70b7754 reads only archive format 1")
            found = (archive / group / "header").read_bytes()[0]
            require(found == header_version, f"{group} has header version {found}")


@check(["lmdb"])
def newer_archive_format_is_refused(engine: str) -> None:
    with tempfile.TemporaryDirectory() as path:
        manifest = b'{"format": 99}'
        Path(path, "MANIFEST.json").write_bytes(manifest)
        Path(path, "SEAL").write_text(f"flotilla-archive-1 {len(manifest)} {crc32c(manifest):08x}\n")
        done = flotilla("snapshot", "inspect", path)
        require(done.returncode == 1 and "archive format 99" in done.stderr, str(done))


@check(["sqlite"])
def hosts_start_and_restore_from_every_directory_format(engine: str) -> None:
    fixtures = sorted(STORE.glob("host-directory-*/host.tar.gz"))
    require(fixtures, "fixtures are missing")
    for fixture in fixtures:
        read = "$ flotilla kv get hello --timeout 60\nworld\n$ flotilla backup schedule | grep /mnt/backups\n"
        run_transcript(
            f"$ tar -xf '{fixture}'\n$ flotilla start &\n{read}$ kill $!; wait\n"
            "$ flotilla start --data-dir new --join 127.0.0.1:50051 &\n"
            f"$ flotilla init --from $PWD/backups --timeout 60\n{read}")


@check(["sqlite"])
def recorded_hosts_keep_their_registry_and_resume_a_watch(engine: str) -> None:
    """Watch history lasts 10 minutes, so the host's clock continues from the time of the recording."""
    fixtures = sorted(STORE.glob("host-directory-*-version-*"))
    require(fixtures, "fixtures are missing")
    resume = (
        "$ exec 3< <(exec timeout 60 flotilla kv watch --prefix watched/ --from $(<watch-token) --timeout 60)\n"
        "$ head -n 2 <&3; kill $!\nput\twatched/after\t2\ndelete\twatched/after\n")
    for fixture in fixtures:
        with tempfile.TemporaryDirectory() as path:
            unpack(fixture / "host.tar.gz", path)
            host_file = Path(path, "flotilla-host/HOST")
            before = json.loads(host_file.read_text())["registry"]
            shift = int((fixture / "stopped-at.txt").read_text()) + 2 - int(time.time())
            run_transcript(
                f"$ cd '{path}'; export LD_PRELOAD='{preloaded(path, SHIFTED_CLOCK % shift)['LD_PRELOAD']}'\n"
                "$ flotilla start &\n$ flotilla kv delete watched/after --timeout 60\n"
                f"$ flotilla upgrade status 2>&1 | grep 'cluster version {fixture.name.rpartition('-')[2]}'\n{resume}"
                f"$ flotilla upgrade finalize --timeout 60\n{resume}"
                f"$ while grep -q '\"revision\":{before['revision']},' '{host_file}'; do sleep 0.1; done")
            after = json.loads(host_file.read_text())["registry"]
            # The target is not mounted here, which the host may have noticed.
            for registry in (before, after):
                registry["backup"].pop("checks", None)
            for field in ("id", "clusterID", "settings", "groups", "backup"):
                require(after[field] == before[field], f"{fixture}: {before[field]} became {after[field]}")
