"""Watches and locks on real processes."""

import contextlib
import json
import os
import pty
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import grpc

from auth_cluster import PASSWORD, SecureHosts
from checks import check
from freezing import freeze
from harness import PROGRAM, Writers, require, wait_for
from managed_cluster import ManagedCluster, one_host, two_groups
from redis_checks import Line
from rpc import kv_pb2, watch_pb2
from small_disks import small_disks


class Background(contextlib.AbstractContextManager):
    def __init__(self, cluster, *words, program=PROGRAM, env=None):
        self.path = Path(tempfile.mkdtemp(dir=cluster.path))
        with open(self.path / "out", "wb") as out, open(self.path / "err", "wb") as err:
            self.process = subprocess.Popen(
                [program, *words], stdin=subprocess.DEVNULL, stdout=out, stderr=err, env=cluster.environment(env))

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def errors(self):
        return (self.path / "err").read_text()

    def lines(self, count=0):
        wait_for(f"{count} lines", lambda: (self.path / "out").read_text().count("\n") >= count)
        return (self.path / "out").read_text().split("\n")[:-1]

    def events(self, count=0):
        return [json.loads(line) for line in self.lines(count)]

    def wait_for_note(self, text):
        wait_for(text, lambda: text in self.errors() or require(False, self.errors()))

    def require_exit(self, code, text):
        require(self.process.wait(60) == code and text in self.errors(), f"{self.process.poll()}: {self.errors()}")


@contextlib.contextmanager
def watching(cluster, *words, env=None):
    with Background(cluster, "kv", "watch", "-w", "json", "--timeout", "60", *words, env=env) as watch:
        watch.wait_for_note("watching")
        yield watch


def stream(channel, seconds=90, **fields):
    call = channel.unary_stream("/flotilla.v1.Watch/Watch", response_deserializer=watch_pb2.WatchResponse.FromString)
    return call(watch_pb2.WatchRequest(**fields).SerializeToString(), timeout=seconds)


@check(["mixed"])
def watch_mirror_equals_a_scan_after_kills_and_migrations(engine):
    with two_groups(engine, replicas=3).up() as cluster:
        cluster.put_many([(f"old{number}", "v") for number in range(200)])
        with Writers(cluster, count=4, rest=0.02) as writers:
            with watching(cluster, "--prefix", "", "--initial") as first:
                for shard, owner in enumerate(cluster.owners()):
                    cluster.move(shard, 201 - owner)
                    cluster.run("kv", "delete", f"old{shard}", "--timeout", "60")
                    leader = cluster.leader(owner)
                    leader.crash()
                    leader.start()
                cluster.wait_settled()
                # The new replicas get their history from snapshots.
                cluster.run("host", "drain", cluster.leader(100).address, "--wait", timeout=180)
                require(first.process.poll() is None, first.errors())
            for host in cluster.hosts:
                host.crash()
            cluster.start()
            cluster.ready()
        writers.verify()
        events, contents = first.events()[:-3], cluster.contents()
        with watching(cluster, "--prefix", "", "--from", events[-1]["token"]) as second:
            events += second.events()
        mirror = {}
        for event in events:
            old = mirror.pop(event["key"], None)
            if event["type"] == "put":
                mirror[event["key"]] = event["value"]
                require(old is None or event["value"].removeprefix(old).count(";") == 1, f"{event} follows {old}")
        require(mirror == contents, "the mirror differs from a scan")
        # The drain has left one group too many, and a check fails if its group is deleted meanwhile.
        cluster.wait_placed()
        cluster.run("group", "check")


@check(["lmdb"])
def watch_tokens_expire_after_a_restore_or_a_forced_recovery(engine):
    with ManagedCluster(engine, hosts=2, mode="proxy").up() as cluster, one_host("sqlite") as restored:
        node, lost = cluster.hosts
        with watching(cluster, "k") as watch, Line(node.resp_port) as line:
            line.pipeline(("HSET", "k", "a", "1"), ("SET", "k", b"\xff", "PX", "50"))
            changed, put, expired = watch.events(3)
        require((changed["collection"], put["valueBase64"], expired["type"]) == ("hash", "/w==", "expire"), put)
        token = put["token"]
        require(cluster.cli("kv", "watch", "k", "--from", token[:-1])[0] == 64, "a truncated token is accepted")
        cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", f"{cluster.path}/backup")
        cluster.run("snapshot", "verify", f"{cluster.path}/backup")
        restored.up(backup=f"{cluster.path}/backup")
        lost.crash()
        for directory in node.stop():
            cluster.run("group", "recover", "--db", directory, "--force-new-membership")
        node.start()
        cluster.ready()
        for each in (cluster, restored):
            with watching(each, "k") as watch:
                code, _, error = each.cli("kv", "watch", "k", "--from", token)
                require(code == 2 and "list again" in error, f"exit {code}: {error}")
                each.run("kv", "put", "k", "new")
                require(watch.events(1)[0]["value"] == "new", "a new watch gets old changes")


@check(["sqlite"], waits=True)
def watch_on_a_host_catches_up_and_ends_when_it_is_cut_off(engine):
    with one_host(engine, mode="proxy").up() as cluster, grpc.insecure_channel(cluster.endpoints) as channel:
        responses, numbers = stream(channel, key=b"k"), []
        next(responses)
        # More than the node's cache and the client's window.
        with Line(cluster.host.resp_port, timeout=60) as line:
            line.pipeline(*(("SET", "k", f"{number}" + "v" * 100_000) for number in range(100, 300)))
        while len(numbers) < 200:
            numbers += [int(event.value[:3]) for event in next(responses).events]
        require(numbers == list(range(100, 300)), numbers)
        cluster.host.replica(100).signal(signal.SIGSTOP)
        with contextlib.suppress(grpc.RpcError):
            list(responses)
        require(responses.code() == grpc.StatusCode.UNAVAILABLE, responses.details())


def require_quiet_watch_survives_a_flood(cluster):
    with grpc.insecure_channel(cluster.endpoints) as channel, Line(cluster.host.resp_port, timeout=60) as line:
        busy, quiet = stream(channel, key=b"{t}busy", prefix=True), stream(channel, key=b"{t}quiet")
        token = [next(watch).token for watch in (busy, quiet)][1]
        busy.cancel()
        for number in range(4):
            line.pipeline(("SET", "{t}quiet", f"{number}"), *[("SET", "{t}busy", "v" * 1_000_000)] * 15)
        # Whether the connected watch falls behind depends on timing. The resumed one always does.
        for watch in (quiet, stream(channel, key=b"{t}quiet", token=token)):
            values = []
            while len(values) < 4:
                values += [event.value for event in next(watch).events]
            require(values == [b"0", b"1", b"2", b"3"], values)


def require_watch_limits_leave_room(cluster):
    with grpc.insecure_channel(cluster.endpoints, [("grpc.use_local_subchannel_pool", 1)]) as channel:
        # With the listing's prefix, these fill a shard too.
        watches = [stream(channel, key=b"{j}%d/" % (number % 1_023), prefix=True) for number in range(1_024)]
        for watch in watches:
            next(watch)
        extra = stream(channel, key=b"extra", seconds=5)
        require(extra.code() == grpc.StatusCode.RESOURCE_EXHAUSTED and "1024 watches" in extra.details(), extra)
        put = kv_pb2.Request(put=kv_pb2.Put(key=b"k", value=b"v"))
        channel.unary_unary("/flotilla.v1.Kv/Call")(put.SerializeToString(), timeout=5)
        for watch in watches:
            watch.cancel()
        require(next(stream(channel, key=b"new/", prefix=True)).token, "no token")


@check(["rocksdb"], waits=True)
def watch_of_a_slow_consumer_finishes_beside_floods_and_exhausted_limits(engine):
    with one_host(engine, mode="proxy", shards=4).up() as cluster, grpc.insecure_channel(cluster.endpoints) as channel:
        with Line(cluster.host.resp_port, timeout=60) as line:
            line.pipeline(*(("SET", f"list/{number}", "v" * 10_000) for number in range(2_000)))
        listing, keys = stream(channel, key=b"list/", prefix=True, initial=True), 0
        next(listing)
        # Any other call is cancelled after 35 s without progress.
        resume_at = time.monotonic() + 42
        require_quiet_watch_survives_a_flood(cluster)
        require_watch_limits_leave_room(cluster)
        time.sleep(max(0, resume_at - time.monotonic()))
        for response in listing:
            keys += len(response.events)
            if response.caught_up:
                break
        require(keys == 2_000, keys)


@check(["sqlite"], waits=True)
def watch_command_resumes_after_a_long_outage(engine):
    with (
        one_host(engine).up() as cluster,
        Background(cluster, "kv", "watch", "k") as patient,
        Background(cluster, "kv", "watch", "k", "--timeout=3") as limited,
    ):
        for watch in (patient, limited):
            watch.wait_for_note("watching")
        cluster.host.crash()
        time.sleep(12)
        limited.require_exit(69, "--from")
        cluster.start()
        cluster.run("kv", "put", "k", "v", "--timeout", "60")
        require(patient.process.poll() is None and patient.lines(1) == ["put\tk\tv"], patient.errors())
        require([patient.errors().count(text) for text in ("interrupted", "has resumed")] == [1, 1], patient.errors())


@check(["rocksdb"])
def watch_needs_read_permission_and_ends_when_it_is_revoked(engine):
    kim = {"FLOTILLA_USER": "kim", "FLOTILLA_PASSWORD": PASSWORD}
    with SecureHosts(engine).up() as cluster:
        cluster.add_user("kim", "--read", "a/", password=PASSWORD)
        cluster.enable()
        cluster.refuses("may not read", "kv", "watch", "--prefix", "a", env=kim)
        require(cluster.kv("kim", history_query=bytes([1, 0, 1, 0, 1, 0]))[0] == "PERMISSION_DENIED", "raw history")
        with watching(cluster, "--prefix", "a/", env=kim) as watch:
            cluster.run("kv", "put", "a/1", "v")
            watch.events(1)
            cluster.run("user", "revoke", "kim", "kim-role")
            cluster.run("kv", "put", "a/2", "secret")
            watch.require_exit(1, "may not read")
            require(len(watch.events()) == 1, "a revoked user got an event")


@check(["lmdb"], slow="it fills a disk")
def watch_history_is_dropped_on_a_full_disk(engine):
    with small_disks(engine, [100]) as disks, watching(disks.cluster, "--prefix", "k") as watch:
        disks.run([("SET", f"k{number}", "v" * 1_000) for number in range(2_000)])
        watch.events(2_000)
        # Only 2 MiB stay free, which the node could use up between the measurement and the allocation.
        freeze(disks.nodes[0].pid)
        disks.leave_free(disks.nodes[0], -30)
        os.kill(disks.nodes[0].pid, signal.SIGCONT)
        watch.require_exit(2, "list again")
        disks.run([("DEL", f"k{number}") for number in range(2_000)])
        os.remove(f"{disks.nodes[0].directory}/ballast")
        disks.require_recovery(1)
        with watching(disks.cluster, "--prefix", "k", "--initial") as again:
            require(again.events() == [], "deleted keys are listed")


@check(["rocksdb"])
def lock_runs_one_command_at_a_time_with_rising_tokens(engine):
    with one_host(engine).up() as cluster, contextlib.ExitStack() as stack:
        script = f"cd {cluster.path} && mkdir held && echo $FLOTILLA_FENCING_TOKEN >>tokens && sleep .1 && rmdir held"
        words = ["lock", "job", "--ttl", "10m", "--", "sh", "-c"]
        holder = stack.enter_context(Background(cluster, *words, "trap 'kill $!; exit 7' TERM; sleep 90 & echo; wait"))
        holder.lines(1)
        require(cluster.cli("lock", "job", "--wait", "100ms", "--", "true")[0] == 2, "--wait")
        waiters = [stack.enter_context(Background(cluster, *words, script)) for _ in range(4)]
        for waiter in waiters:
            waiter.wait_for_note("waiting")
        holder.process.terminate()
        holder.require_exit(7, "")
        for waiter in waiters:
            waiter.require_exit(0, "")
        tokens = [int(line) for line in Path(cluster.path, "tokens").read_text().split()]
        require(len(tokens) == 4 and tokens == sorted(set(tokens)), tokens)
        require(cluster.cli("lock", "job", "--", "no-such-program")[0] == 127 and not cluster.get("job"), "no program")
        # A test runner in the background ignores SIGINT.
        with Background(cluster, "--default-signal=INT", PROGRAM, *words, "kill -INT $$", program="env") as interrupted:
            interrupted.require_exit(-signal.SIGINT, "")
        cluster.run("kv", "put", "job", "data")
        slow = ["lock", "slow", "--ttl=10m", "--timeout=120"]
        with Background(cluster, *slow, "--", "sh", "-c", "echo; exec sleep 90") as held:
            held.lines(1)
            cluster.host.crash()
            held.process.terminate()
            time.sleep(3)
            cluster.host.start()
            held.process.wait(120)
        require(not cluster.get("slow"), "a release must outlast a short outage")
        script = '"$0" lock other -- cat <(echo inherited) && "$0" kv watch job --initial | head -1'
        with Background(cluster, "-c", script, PROGRAM, program="bash") as shell:
            shell.require_exit(0, "")
            require(shell.lines() == ["inherited", "put\tjob\tdata"], shell.lines())
        require("not a lock" in cluster.cli("lock", "job", "--", "true")[2] and cluster.get("job") == "data", "data")


# It and its child print each signal. The pipe of wakeups counts them even if Python merges their handlers.
SIGNAL_PRINTER = """
import os, select, signal
name, (reader, writer) = "command" if os.fork() else "child", os.pipe2(os.O_NONBLOCK)
signal.set_wakeup_fd(writer)
for number in (1, 2, 3, 10, 12, 15):
    signal.signal(number, lambda *_: None)
os.write(1, b"ready\\n")
while select.select([reader], [], [], 30)[0]:
    os.write(1, f"{name} {os.read(reader, 1)[0]}\\n".encode())
"""


def require_each_signal_arrives_once(cluster):
    terminal, device = pty.openpty()
    # Standard input is not the terminal, as in a pipeline.
    script = f'exec setsid --ctty <{os.ttyname(device)} sh -c \'exec env --default-signal "$@" </dev/null\' sh "$@"'
    words = [PROGRAM, "lock", "signals", "--", sys.executable, "-c", SIGNAL_PRINTER]
    with (
        os.fdopen(terminal, "wb", 0) as keyboard,
        os.fdopen(device),
        Background(cluster, "-c", script, "sh", *words, program="sh") as job,
    ):
        expected = job.lines(2)

        def require_delivery(number, *receivers):
            expected.extend(f"{name} {number:d}" for name in receivers)
            time.sleep(0.3)
            require(job.process.poll() is None and sorted(job.lines(len(expected))) == sorted(expected), job.lines())

        keyboard.write(b"\x03")
        require_delivery(signal.SIGINT, "command", "child")
        os.killpg(job.process.pid, signal.SIGTERM)
        require_delivery(signal.SIGTERM, "command", "child")
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2):
            job.process.send_signal(number)
            require_delivery(number, "command")


def require_descendants_keep_the_lock(cluster):
    output = Path(cluster.path, "output")
    script = f"echo data > >(sleep 1; echo; sleep 1; cat >{output}); exit 3"
    with Background(cluster, "lock", "linger", "--", "bash", "-c", script) as job:
        wait_for("the descendant", lambda: job.process.poll() is not None or job.lines())
        require(cluster.get("linger"), "the lock was released before the descendant had finished")
        job.require_exit(3, "")
        require(output.read_text() == "data\n" and "killed" not in job.errors(), job.errors())
    with Background(cluster, "lock", "linger", "--linger=200ms", "--", "sh", "-c", "sleep 90 & echo $!") as job:
        job.require_exit(0, "raise --linger")
        require(not Path(f"/proc/{job.lines(1)[0]}/cwd").exists(), "a descendant outlived the lock")


@check(["rocksdb"])
def lock_passes_each_signal_once_and_waits_for_descendants(engine):
    with one_host(engine).up() as cluster:
        require_each_signal_arrives_once(cluster)
        require_descendants_keep_the_lock(cluster)


@check(["rocksdb"], waits=True)
def lock_holder_stops_all_descendants_when_it_cannot_hold_the_lock(engine):
    # The inner shell ignores SIGTERM, has its own session, and loses its parent.
    script = "(setsid sh -c 'trap \"\" TERM; echo $$; exec sleep 90' &); sleep 90"
    with one_host(engine).up() as cluster:
        for fault in ("killed", "overwritten", "cut off"):
            with Background(cluster, "lock", fault, "--ttl", "12s", "--", "sh", "-c", script) as holder:
                orphan = Path(f"/proc/{holder.lines(1)[0]}/cwd")
                if fault == "killed":
                    holder.process.kill()
                    cluster.run("lock", fault, "--", "true")
                elif fault == "overwritten":
                    cluster.run("kv", "put", fault, "other")
                    holder.require_exit(75, "lock was lost")
                    require(cluster.get(fault) == "other", "the release deleted another owner's key")
                else:
                    cluster.host.replica(100).signal(signal.SIGSTOP)
                    holder.require_exit(75, "lock was lost")
                require(not orphan.exists(), f"{fault}: a descendant outlived the lock")
