"""Prints the log that a release writes for redis-commands.txt: capture.py BINARY

The commands go through a follower in proxy mode, so their results are stored in session rows. Replies go to stderr.
"""

import shlex
import signal
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "Acceptance"))

import harness  # noqa: E402
from generate import MEMBER  # noqa: E402
from redis_checks import Line  # noqa: E402
from stored_rows import StoredRows  # noqa: E402

ACTIVATE_VERSION = b"\x15"
PASS_TIME = b"\x09"


def pipelines():
    for text in Path(__file__).with_name("redis-commands.txt").read_text().splitlines():
        if text and not text.startswith("#"):
            expanded = text.replace("@", "{t}").replace("R(", "redis.pcall(")
            yield [shlex.split(command) for command in expanded.split(" ; ")]


def capture():
    options = {"resp": ["--resp-proxy", "--resp-flush"], "secure": True}
    with harness.Cluster("sqlite", groups=(100,), replicas=2, controllers=1, shards=1, **options).up() as cluster:
        cluster.run("upgrade", "finalize")
        cluster.run("role", "add", "shop", "--read-write", "orders/")
        cluster.run("user", "add", "kim", "--role", "shop", "--no-password")
        cluster.run("user", "add", "admin", "--role", "admin", "--no-password")
        cluster.run("auth", "enable")
        leader = cluster.leader(100)
        with Line(cluster.group(100)[1 - leader.number].resp_port, tls=cluster.tls_context()) as line:
            for commands in pipelines():
                print(line.pipeline(*commands), file=sys.stderr)
        leader.kill(signal.SIGTERM)
        with StoredRows(leader) as rows:
            return list(rows.entries())


if __name__ == "__main__":
    harness.PROGRAM = sys.argv[1]
    for is_command, stamp, payload in capture():
        # The replay has one member and only commands. Entries keep their indexes, because these are the keys' versions.
        if not is_command:
            payload = PASS_TIME
        elif payload.startswith(ACTIVATE_VERSION):
            payload = payload[:5] + b"\x01" + MEMBER
        print(stamp, payload.hex())
