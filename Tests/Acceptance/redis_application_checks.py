"""Unchanged Redis applications. The full test run has Sidekiq, and scripts/check applications runs all of them."""

import binascii
import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

from checks import check
from harness import ROOT, require, wait_for
from managed_cluster import two_groups
from redis_delivery_checks import restart
from redis_mode_checks import follower_of

DIRECTORY = Path(ROOT, "Tests", "Applications")
WORKERS = {
    "sidekiq": ["sidekiq", "-r", "./jobs.rb"],
    "celery": [sys.executable, "-m", "celery", "-A", "jobs", "worker"],
    "rq": [sys.executable, "-m", "rq.cli", "worker"],
    "huey": [sys.executable, "-m", "huey.bin.huey_consumer", "jobs.huey"],
    "dramatiq": [sys.executable, "-m", "dramatiq", "jobs"],
    "bullmq": [sys.executable, "-c", "import jobs; jobs.loop.run_until_complete(jobs.work())"],
}


@contextlib.contextmanager
def started(words, log, **options):
    with (
        open(log, "wb") as errors,
        subprocess.Popen(
            words, cwd=DIRECTORY, stderr=errors, start_new_session=True, **{"stdout": errors, **options}
        ) as process,
    ):
        try:
            yield process
        except Exception:
            print(log.read_text()[-2000:], file=sys.stderr)
            raise
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def run_application(name, engine, count=2000):
    """Restarts each host, kills the leader and migrates the database while jobs run. Returns a summary."""
    with two_groups(engine, replicas=3, flags=["--resp-flush"]).up() as cluster:
        shard = binascii.crc_hqx(b"db0", 0) % 16384 * cluster.shards // 16384
        source = cluster.owners()[shard]
        survivor, path = follower_of(cluster, source), Path(cluster.path)
        url, done, acknowledged = f"redis://127.0.0.1:{survivor.resp_port}", path / "done", path / "acknowledged"
        environment = {**os.environ, "APP": name, "REDIS_URL": url, "RQ_REDIS_URL": url, "DONE_FILE": str(done)}
        if name == "libraries":
            subprocess.run([sys.executable, DIRECTORY / "libraries.py"], env=environment, check=True, timeout=300)
            return "ok"
        producer = ["ruby", "jobs.rb"] if name == "sidekiq" else [sys.executable, "-c", "import jobs; jobs.produce()"]
        with (
            open(acknowledged, "wb") as output,
            contextlib.ExitStack() as worker,
            started(producer, path / "producer.log", env=environment, stdin=subprocess.PIPE, stdout=output) as process,
        ):
            worker.enter_context(started(WORKERS[name], path / "worker.log", env=environment))

            def enqueue(part):
                before = len(done.read_text()) if part else 0
                process.stdin.write(b"".join(b"%d\n" % number for number in range(part, count, 8)))
                process.stdin.flush()
                wait_for("running jobs", lambda: len(done.read_text()) > before + 100, 300, 0.01)

            def missing():
                return set(acknowledged.read_text().split()) - set(done.read_text().split())

            for part, node in enumerate(cluster.group(source) * 2):
                wait_for("a healthy cluster", lambda: cluster.cli("health")[0] == 0, 60)
                enqueue(part)
                restart(cluster, node)
            wait_for("a healthy cluster", lambda: cluster.cli("health")[0] == 0, 60)
            victim = cluster.leader(source)
            if victim is survivor:
                victim = follower_of(cluster, source)
                cluster.run("group", "transfer-leader", "--gid", str(source), "--to", victim.replica(source).address)
            enqueue(6)
            victim.crash()
            cluster.leader(source)
            enqueue(7)
            cluster.move(shard, 201 - source)
            process.stdin.close()
            require(process.wait(600) == 0, "the producer failed")
            cluster.wait_settled()
            if name == "dramatiq":
                # A job whose fetch has timed out stays assigned to its worker until that worker dies.
                worker.close()
                recovering = {**environment, "RECOVERS": "1"}
                worker.enter_context(started(WORKERS[name], path / "successor.log", env=recovering))
            wait_for("every acknowledged job", lambda: require(not (left := missing()), f"{left}") is None, 600)
        enqueued, runs = len(acknowledged.read_text().split()), done.read_text().split()
        require(enqueued == count, f"only {enqueued} of {count} jobs were acknowledged")
        return f"{enqueued} acknowledged, {len(set(runs))} ran, {len(runs) - len(set(runs))} ran twice"


@check(["mixed"], waits=True)
def sidekiq_keeps_every_job_through_a_crash_and_a_migration(engine):
    run_application("sidekiq", engine)
