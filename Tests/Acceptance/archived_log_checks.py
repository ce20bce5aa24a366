"""`flotilla backup schedule --continuous`, `snapshot log` on its target, and `--at`."""

import contextlib
import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import time
from datetime import datetime, timezone
from pathlib import Path

from backup_command_checks import mount, wait_problem
from checks import check
from format_checks import SHIFTED_CLOCK
from gateway_checks import get
from harness import PROGRAM, own_mounts, preloaded, require, wait_for
from managed_cluster import ManagedCluster, one_host
from redis_checks import Line
from remedy_checks import problems
from s3_server import s3_environment, strict_s3_server
from scheduled_backup_checks import wait_schedule

DATABASES = range(16)


def short_rounds(milliseconds=500):
    """The environment of a host."""
    return {"FLOTILLA_TIMERS": f"{os.environ['FLOTILLA_TIMERS']},log-interval={milliseconds}"}


def now():
    """Unix milliseconds. No earlier or later write shares the millisecond."""
    time.sleep(0.002)
    result = time.time_ns() // 10**6
    time.sleep(0.002)
    return result


def rfc3339(milliseconds):
    return f"{datetime.fromtimestamp(milliseconds // 1000, timezone.utc):%Y-%m-%dT%H:%M:%S}.{milliseconds % 1000:03}Z"


def wait_archived(cluster):
    """Waits until a window has every write so far, and returns the time of the call."""
    called = now()
    # The window of an idle cluster grows only once a minute.
    cluster.run("kv", "put", "marker", str(called), "--timeout", "50")
    wait_for("the archived log", lambda: cluster.probe.hosts()["logArchive"]["windows"][-1]["endMs"] >= called)
    return called


def archive_to(cluster, target, keep=5):
    cluster.run("backup", "schedule", "--every", "1h", "--keep", str(keep), "--to", str(target), "--continuous")
    wait_for("a window", lambda: cluster.probe.hosts()["logArchive"]["windows"])
    return str(target)


def put_archived(cluster, value):
    """Returns a restorable time at which `key` has the value."""
    cluster.run("kv", "put", "key", value)
    return wait_archived(cluster)


def windows(cluster, *location):
    [log] = cluster.json("backup", "list", *location)["logs"]
    return log["windows"]


def segments(target):
    return sorted(Path(target).glob("cluster-*/log/*/*.log"))


def segment_time(path):
    return int(path.name.split("-")[4])


def writes(cluster, target, *flags):
    return [json.loads(row) for row in cluster.run("snapshot", "log", target, *flags, "-w", "json").splitlines()]


def value_at(cluster, target, point, key="key", *flags, env=None):
    point = rfc3339(point) if isinstance(point, int) else point
    return cluster.run("snapshot", "get", target, key, "--at", point, *flags, env=env)[:-1]


def require_refusal(cluster, target, milliseconds, *parts):
    code, output, error = cluster.cli("snapshot", "get", target, "key", "--at", rfc3339(milliseconds))
    expected = (f"no restore window has {rfc3339(milliseconds)}", *parts)
    require(code == 1 and not output and all(part in error for part in expected), f"exit {code}, {expected}: {error}")


def metric(cluster, name):
    found = re.search(rf"^{name}\S* (\S+)$", get(cluster.host, "/metrics")[1], re.MULTILINE)
    require(found, f"{name} is missing")
    return float(found[1])


def write_round(host, number):
    """Changes a key of each type in every database. The databases are spread over the shards."""
    with Line(host.resp_port, timeout=60) as line:
        for database in DATABASES:
            replies = line.pipeline(
                ("SELECT", database), ("INCR", "counter"), ("RPUSH", "list", number), ("SADD", "set", number),
                ("HSET", "hash", number, database), ("ZADD", "zset", -number, number),
                ("XADD", "stream", f"{number}-0", "field", database), ("SET", f"session{number}", database, "EX", 3600))
            require(not any(reply.startswith(b"-") for reply in replies), replies)


def require_rounds(host, count):
    """Returns the expiry times."""
    def array(values):
        return ("*", *(f"${value}".encode() for value in values))

    numbers, expiries = range(1, count + 1), []
    with Line(host.resp_port, timeout=60) as line:
        for database in DATABASES:
            expected = {
                ("SELECT", database): b"+OK",
                ("DBSIZE",): b":%d" % (6 + count),
                ("GET", "counter"): b"$%d" % count,
                ("LRANGE", "list", 0, -1): array(numbers),
                ("SMISMEMBER", "set", *numbers): ("*", *[b":1"] * count),
                ("HMGET", "hash", *numbers): array([database] * count),
                ("ZRANGE", "zset", 0, -1): array(reversed(numbers)),
                ("XRANGE", "stream", "-", "+"):
                    ("*", *(("*", b"$%d-0" % number, array(["field", database])) for number in numbers)),
                ("MGET", *(f"session{number}" for number in numbers)): array([database] * count),
            }
            for (command, reply), actual in zip(expected.items(), line.pipeline(*expected), strict=True):
                require(actual == reply, f"database {database}: {command} returns {actual} instead of {reply}")
            expiries += line.pipeline(*(("PEXPIRETIME", f"session{number}") for number in numbers))
    return expiries


@check()
def archived_log_undoes_a_flushall_after_growth_failover_and_cluster_loss(engine):
    with ManagedCluster(engine, shards=3, flags=["--resp-flush"]).up(short_rounds(1000)) as old:
        write_round(old.host, 1)
        target = archive_to(old, f"{old.path}/backups")
        [first] = windows(old)
        write_round(old.host, 2)
        old.add_host().start(short_rounds(1000))
        write_round(old.host, 3)
        old.wait_placed(lambda hosts: len(hosts) == 4 and len(set(old.owners())) == 3)
        old.wait_settled()
        write_round(old.host, 4)
        before = set(old.owners())
        # Three hosts need only one group, so this dissolves one of the three.
        old.run("host", "set", "--groups", "2")
        old.run("host", "remove", old.hosts[3].address)
        old.wait_placed(lambda _: len(old.probe.config().groups) == 2)
        old.wait_settled()
        old.hosts[3].crash()
        write_round(old.host, 5)
        old.kill_leader(old.owners()[0])
        write_round(old.host, 6)
        expiries = require_rounds(old.host, 6)
        with Line(old.host.resp_port, timeout=60) as line:
            require(line.pipeline(("FLUSHALL",), ("DBSIZE",)) == [b"+OK", b":0"], "the flush has failed")
        flushed = wait_archived(old)

        [window] = windows(old)
        require(window.keys() == {"startMs", "endMs"} and window["startMs"] == first["startMs"], [first, window])
        require(window["endMs"] >= flushed, f"{window} ends before {flushed}")
        # `status` exits with 1 until the killed replica has restarted and caught up.
        [reported] = wait_for("a healthy cluster", lambda: old.json("status"))["restoreWindows"]
        require(reported["startMs"] == first["startMs"] and reported["endMs"] >= flushed, reported)
        groups = {int(row["position"].split(":")[0]) for row in writes(old, target, "--command", "rpush")}
        require(groups == before, f"the log has only the groups {groups} of {before}")
        history = writes(old, target, "--redis-db", "7", "--key", "list", "--values")
        require([row["values"] for row in history[:5]] == [[str(number)] for number in range(2, 7)], history)
        require({row["command"] for row in history[5:]} == {"flush"}, history)

        position = writes(old, target, "--command", "flushall")[0]["position"]
        require(value_at(old, target, position, "counter", "--redis-db", "7") == b"6", "the counter differs")
        code, output, error = old.cli("backup", "restore", "--at", position, "-w", "json")
        require(code == 0 and json.loads(output)["restored"] == 12 * len(DATABASES), f"exit {code}: {output} {error}")
        require("accuracy of their clocks" in error, error)
        require(require_rounds(old.host, 6) == expiries, "backup restore has changed expiry times")
        for host in old.hosts:
            host.crash()

        with ManagedCluster(engine) as new:
            new.init("--from", target, "--at", position)
            new.ready()
            require(require_rounds(new.host, 6) == expiries, "init has changed expiry times")
            write_round(new.host, 7)
            require_rounds(new.hosts[1], 7)


@check(["lmdb"])
def archived_log_window_ends_before_a_bad_segment_and_a_new_backup_follows(engine):
    with one_host(engine, shards=2).up(short_rounds()) as other:
        foreign = segments(archive_to(other, f"{other.path}/backups"))[0]
        foreign_bytes = foreign.read_bytes()

    def replace_with_foreign(path):
        path.unlink()
        path.with_name(foreign.name).write_bytes(foreign_bytes)

    def flip_bit(path):
        data = bytearray(path.read_bytes())
        data[len(data) // 2] ^= 1
        path.write_bytes(data)

    with one_host(engine, shards=2).up(short_rounds()) as cluster:
        target = archive_to(cluster, f"{cluster.path}/backups")
        early, _, late = (put_archived(cluster, value) for value in ("early", "middle", "late"))
        backups = cluster.json("backup", "schedule")["backups"]
        cluster.run("backup", "verify")
        cluster.host.stop()
        intact = shutil.copytree(target, f"{cluster.path}/intact")
        last_good, bad = [path for path in segments(target) if segment_time(path) >= early][:2]
        end, missing = segment_time(last_good), f"segment {int(bad.name.split('-')[0])} is missing"

        bad.unlink()
        cluster.host.start(short_rounds())
        wait_schedule(cluster, "a new backup", lambda state: len(state["backups"]) > len(backups))
        wait_for("a new window", lambda: len(cluster.probe.hosts()["logArchive"]["windows"]) == 2)
        renewed = put_archived(cluster, "renewed")
        ended, current = windows(cluster)
        require((ended["endMs"], ended["endedBy"]) == (end, missing) and "endedBy" not in current, [ended, current])
        require(value_at(cluster, target, renewed) == b"renewed", "the new window has another value")
        require_refusal(cluster, target, late, missing, f"times are {rfc3339(end)} and {rfc3339(current['startMs'])}")
        wait_problem(cluster, "backupLogGap", missing)
        wait_for("the gap's metric", lambda: metric(cluster, "flotilla_backup_log_gaps") == 1)

        for name, damage, cause in (
            ("missing", Path.unlink, missing),
            ("truncated", lambda path: os.truncate(path, path.stat().st_size - 1), f"{bad.name} is truncated"),
            ("flipped", flip_bit, bad.name),
            ("foreign", replace_with_foreign, missing),
            ("overwritten", lambda path: path.write_bytes(foreign_bytes.ljust(path.stat().st_size)), bad.name),
        ):
            copy = shutil.copytree(intact, f"{cluster.path}/{name}")
            damage(Path(copy, bad.relative_to(target)))
            require_refusal(cluster, copy, late, cause, f"the nearest time is {rfc3339(end)}")
            require(value_at(cluster, copy, "latest") == b"early", f"{name}: latest is after the damage")
            require(value_at(cluster, copy, early) == b"early", f"{name}: an earlier time has another value")
            code, output, error = cluster.cli("backup", "verify", copy)
            require(code == 2 and cause in output.decode(), f"{name}: exit {code}: {output} {error}")
            [window] = windows(cluster, copy)
            require(window["endMs"] == end and cause in window["endedBy"], f"{name}: {window}")


@check(["sqlite"])
def archived_log_follows_log_time_and_expires_with_its_backups(engine):
    with one_host(engine, shards=2).up(short_rounds()) as cluster, Line(cluster.host.resp_port) as line:
        def ttls(point):
            words = ["snapshot", "keys", target, "--redis-db", "0", "--ttl", "--at", rfc3339(point), "-w", "json"]
            rows = map(json.loads, cluster.run(*words).splitlines())
            return {row["key"]: row["remainingMilliseconds"] for row in rows}

        def back_up():
            cluster.run("backup", "now")
            return wait_archived(cluster)

        target = archive_to(cluster, f"{cluster.path}/backups", keep=2)
        [window] = windows(cluster)
        line.pipeline(("SET", "long", "value", "EX", 1000), ("SET", "short", "value", "PX", 2000))
        first = put_archived(cluster, "first")
        long, short = (row["timeMs"] for row in writes(cluster, target, "--redis-db", "0", "--command", "set"))
        wait_for("the expiry", lambda: line.ask("EXISTS", "short") == b":0")
        expired = wait_archived(cluster)
        for point, expected in ((short, {"short": 2000}), (short + 1999, {"short": 1}), (short + 2001, {})):
            actual = ttls(point)
            require(actual == expected | {"long": long + 1_000_000 - point}, f"after {point - short} ms: {actual}")
        require_refusal(cluster, target, window["startMs"] - 1, f"the nearest time is {rfc3339(window['startMs'])}")
        require_refusal(cluster, target, expired + 3_600_000, "the nearest time is")

        # The oldest backup needs every segment after it.
        needed = {path for path in segments(target) if segment_time(path) >= window["startMs"]}
        back_up()
        second = put_archived(cluster, "second")
        wait_schedule(cluster, "retention", lambda state: not state["pendingDeletions"])
        require(needed <= set(segments(target)), "segments were deleted before their backup")
        require(value_at(cluster, target, first) == b"first", "the oldest window has another value")
        back_up()
        old = {path for path in needed if segment_time(path) < expired}
        wait_for("the old segments' deletion", lambda: old and not old & set(segments(target)))
        [window] = windows(cluster)
        require(expired < window["startMs"] < second and "endedBy" not in window, window)
        require(value_at(cluster, target, window["startMs"]) == b"first", "the window's start has another value")
        require(value_at(cluster, target, second) == b"second", "the remaining window has another value")
        require_refusal(cluster, target, first, f"the nearest time is {rfc3339(window['startMs'])}")
        cluster.run("backup", "verify")


@contextlib.contextmanager
def away(target):
    os.rename(target, f"{target}.away")
    yield
    os.rename(f"{target}.away", target)


@check(["rocksdb"])
def archived_log_lists_a_backlog_in_order_and_restores_one_group(engine):
    with one_host(engine, shards=4).up(short_rounds()) as cluster, Line(cluster.host.resp_port, timeout=60) as line:
        cluster.run("host", "set", "--groups", "2", "--wait")
        target = archive_to(cluster, f"{cluster.path}/backups")
        with away(target):
            # More than one group's share of a segment.
            for _ in range(160):
                require(line.ask("SET", "blob", "x" * (256 << 10)) == b"+OK", "a write has failed")
            for database in DATABASES:
                line.pipeline(("SELECT", database), ("INCR", "counter"))
                now()
        point = rfc3339(wait_archived(cluster))
        rows = writes(cluster, target, "--command", "incrby")
        require([row["key"] for row in rows] == [f"{{db{number}}}counter" for number in DATABASES], rows)

        groups = [row["position"].split(":")[0] for row in rows]
        for database in DATABASES:
            line.pipeline(("SELECT", database), ("DEL", "counter"))

        def restored():
            return [line.pipeline(("SELECT", database), ("GET", "counter"))[1] == b"$1" for database in DATABASES]

        cluster.run("backup", "restore", "--at", point, "--only-group", groups[0])
        require(restored() == [group == groups[0] for group in groups] and not all(restored()), [restored(), groups])
        cluster.run("snapshot", "restore", "--from", target, "--at", point, "--in-place", "--only-shard", "0-3",
                    "--progress", f"{cluster.path}/progress")
        require(all(restored()), restored())


@check(["lmdb"])
def archived_log_window_ends_at_a_start_from_an_old_disk_copy(engine):
    def push(word, count):
        with Line(cluster.host.resp_port, timeout=60) as line:
            for _ in range(count):
                require(line.ask("RPUSH", "list", word).startswith(b":"), "a write has failed")

    def restart(between):
        cluster.host.stop()
        between()
        cluster.host.start(short_rounds())
        cluster.ready()

    def roll_back():
        shutil.rmtree(cluster.host.directory)
        os.rename(copy, cluster.host.directory)

    with one_host(engine, shards=2).up(short_rounds()) as cluster:
        target, copy = archive_to(cluster, f"{cluster.path}/backups"), f"{cluster.path}/copy"
        restart(lambda: shutil.copytree(cluster.host.directory, copy))
        push("lost", 5)
        wait_archived(cluster)
        with away(target):
            restart(roll_back)
            push("kept", 30)
        wait_archived(cluster)
        listing = value_at(cluster, target, "latest", "list", "--redis-db", "0")
        require((listing.count(b"lost"), listing.count(b"kept")) == (0, 30), listing)
        require(len(windows(cluster)) == 2, windows(cluster))

        # A backup without a log may have any parent directory.
        backup = Path(cluster.json("backup", "list")["backups"][0]["location"])
        cluster.run("backup", "verify", str(shutil.copytree(backup, Path(cluster.path, "cluster-prod", backup.name))))


@check(["sqlite"], waits=True)
def archived_log_with_a_fast_clock_has_the_latest_state_and_refuses_a_later_time(engine):
    with one_host(engine, shards=2).up(short_rounds()) as cluster:
        target = archive_to(cluster, f"{cluster.path}/backups")
        cluster.add_host().start(short_rounds() | preloaded(cluster.path, SHIFTED_CLOCK % 3600))
        cluster.wait_placed(lambda hosts: len(hosts) == 2 and all(host["replicas"] for host in hosts.values()))
        wait_problem(cluster, "backupLogLag", "the log time of group 101 is")
        cluster.put_many([(key, "value") for key in "abcd"])
        cluster.run("backup", "now")
        # A replay tolerates a group that stops up to 1 s early.
        time.sleep(1.1)
        point = wait_archived(cluster)
        keys = cluster.run("snapshot", "keys", target, "--at", "latest").decode()
        require(set("abcd") <= set(keys.split()), keys)
        code, output, error = cluster.cli("snapshot", "keys", target, "--at", rfc3339(point))
        require(code == 1 and not output and "whose clock was far ahead" in error, f"exit {code}: {output} {error}")


@contextlib.contextmanager
def blocked(path):
    """Other processes wait in open(2) for this file. Yields a function that tells whether one does."""
    previous = signal.signal(signal.SIGIO, signal.SIG_IGN)
    try:
        with open(path, "rb") as file:
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
            yield lambda: fcntl.fcntl(file, fcntl.F_GETLEASE) != fcntl.F_WRLCK
    finally:
        signal.signal(signal.SIGIO, previous)


@check(["rocksdb"])
def archived_log_replay_leaves_no_files_after_a_full_disk_or_an_interrupt(engine):
    own_mounts()
    with one_host(engine, shards=2).up(short_rounds()) as cluster:
        target, value = archive_to(cluster, f"{cluster.path}/backups"), os.urandom(1 << 20)
        for number in range(4):
            cluster.run("kv", "put", f"key{number}", "-", stdin=value)
        point = rfc3339(wait_archived(cluster))
        cluster.run("kv", "delete", "key0")
        scratch = Path(cluster.path, "scratch")
        scratch.mkdir()
        commands = {
            "TMPDIR": ["snapshot", "get", target, "key0", "--at", point],
            "FLOTILLA_BACKUP_STAGING": ["backup", "restore", target, "--at", point],
        }

        def require_no_files(words):
            require(not list(scratch.iterdir()), f"{words[:2]} has left {list(scratch.iterdir())}")
            require(not list(Path(target).glob("*/*.lease-*")), f"{words[:2]} has left a lease")

        mount("-t", "tmpfs", "-o", "size=1m", "tmpfs", scratch)
        try:
            for variable, words in commands.items():
                code, _, error = cluster.cli(*words, env={variable: str(scratch)})
                require(code == 1 and "run out of disk space" in error, f"{words[:2]}: exit {code}: {error}")
                require_no_files(words)
        finally:
            subprocess.run(["umount", "--lazy", scratch], check=True)

        def interrupt(words, environment):
            with (
                blocked(max(segments(target), key=lambda path: path.stat().st_size)) as is_awaited,
                subprocess.Popen([PROGRAM, *words], stderr=subprocess.PIPE, env=environment, text=True) as replay,
            ):
                try:
                    wait_for("the replay", is_awaited, 30)
                    require(list(scratch.iterdir()), f"{words[:2]} does not use {scratch}")
                    replay.send_signal(signal.SIGINT)
                    error = replay.communicate(timeout=30)[1]
                finally:
                    replay.kill()
            require(replay.returncode == 130, f"{words[:2]}: exit {replay.returncode}: {error}")
            require("interrupted" in error, error)

        for variable, words in commands.items():
            interrupt(words, cluster.environment({variable: str(scratch)}))
            require_no_files(words)

        before = set(Path(target).glob("*/*"))
        with one_host(engine) as new:
            new.host.start({"FLOTILLA_BACKUP_STAGING": str(scratch)})
            interrupt(["init", "--from", target, "--at", point], new.environment())
            wait_for("the end of the replay", lambda: not list(scratch.iterdir()), 10)
            wait_for("an unchanged target", lambda: set(Path(target).glob("*/*")) == before, 10)

        require(cluster.get("key0") is None, "a failed restore has written")
        cluster.run(*commands["FLOTILLA_BACKUP_STAGING"], env={"FLOTILLA_BACKUP_STAGING": str(scratch)})
        require(cluster.run("kv", "get", "key0")[:-1] == value, "the restored value differs")
        require_no_files(commands["FLOTILLA_BACKUP_STAGING"])


@check(["rocksdb"])
def archived_log_in_s3_restores_a_time(engine):
    with strict_s3_server() as bucket, one_host(engine, shards=2) as old, one_host("sqlite") as new:
        environment = s3_environment(bucket.server_port)
        old.up(environment | short_rounds(1000))
        target = archive_to(old, "s3://backups/a b")
        first, second = put_archived(old, "first"), put_archived(old, "second")
        [window] = windows(old)
        require(window["startMs"] < first and second <= window["endMs"] and "endedBy" not in window, window)
        old.host.crash()
        require(value_at(old, target, "latest", env=environment) == b"second", "the latest value differs")
        new.init("--from", target, "--at", rfc3339(first), "--replicas", "1", environment=environment)
        require(new.get("key") == "first", "the restored value differs")
        new.run("kv", "put", "key", "third")
        require(new.get("key") == "third", "the new cluster has lost a write")


@check(["lmdb"], waits=True)
def archived_log_has_no_gap_after_an_outage_of_its_target(engine):
    with one_host(engine, shards=2).up(short_rounds(2000)) as cluster:
        def write(phase):
            """Twice the 8 MiB of log that a sole replica retains otherwise."""
            with Line(cluster.host.resp_port, timeout=60) as line:
                for number in range(64):
                    require(line.ask("SET", f"{phase}{number}", phase[0] * (256 << 10)) == b"+OK", "a write has failed")
            return now()

        def first_index():
            return cluster.probe.status(cluster.host.replica(100).address).first_index

        target = archive_to(cluster, f"{cluster.path}/backups")
        wait_archived(cluster)
        [before], backups = windows(cluster), cluster.json("backup", "schedule")["backups"]
        os.rename(target, f"{target}.away")
        during = write("early")
        cluster.host.crash()
        cluster.host.start(short_rounds(2000))
        cluster.ready()
        write("late")
        wait_problem(cluster, "backupLogLag", "cannot use the target")
        wait_for("the lag's metric", lambda: metric(cluster, "flotilla_backup_log_lag_seconds") >= 30)
        os.rename(f"{target}.away", target)

        after = wait_archived(cluster)
        [window] = windows(cluster)
        require(window["startMs"] == before["startMs"] and window["endMs"] >= after, [before, window])
        require(cluster.json("backup", "schedule")["backups"] == backups, "the outage has caused a backup")
        logged = writes(cluster, target, "--redis-db", "0")
        expected = [f"{phase}{number}" for phase in ("early", "late") for number in range(64)]
        require([row["key"] for row in logged] == expected, f"the log has {len(logged)} of {len(expected)} writes")
        keys = cluster.run("snapshot", "keys", target, "--redis-db", "0", "--at", rfc3339(during)).decode().split()
        require(sorted(keys) == sorted(expected[:64]), keys)
        require(value_at(cluster, target, after, "late63", "--redis-db", "0") == b"l" * (256 << 10), "a value differs")
        wait_for("health", lambda: not problems(cluster, "backupLogLag") and not problems(cluster, "backupLogGap"))
        last_early = int(re.split("[:@]", logged[63]["position"])[1])
        wait_for("the replica to release the archived entries", lambda: first_index() > last_early)
