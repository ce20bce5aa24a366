"""Runs scripts/demo without a terminal."""

import re
import socket
import subprocess
import tempfile
from pathlib import Path

from checks import check
from docs_checks import run_transcript
from harness import BUILD_ENVIRONMENT, MIXED, ROOT, free_ports, require

DEMO = Path(ROOT, "scripts/demo")
PORT = 20000


def run_demo(data: str, *flags: str) -> str:
    """The demo takes 400 adjacent ports, so it gets its own network namespace. It must leave no server there."""
    script = "echo 50051-51150 >/proc/sys/net/ipv4/ip_local_reserved_ports && "
    script += 'ip link set lo up && timeout 600 "$@" && ! ss --listening --tcp --no-header | grep .'
    done = subprocess.run(
        ["unshare", "--net", "--map-root-user", "bash", "-c", script, "bash",
         DEMO, "--yes", "--base-port", str(PORT), "--data-dir", data, *flags],
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=BUILD_ENVIRONMENT)
    require(done.returncode == 0, f"exit {done.returncode}: {done.stdout[-1500:]}")
    return done.stdout


def require_output(tour: str, step: str, *patterns: str) -> None:
    output = tour.partition(f"== {step}")[2].partition("== ")[0]
    for pattern in patterns:
        require(re.search(pattern, output), f"{pattern!r} is not in the step {step!r}: {output}")


@check(["mixed"], builds=[])
def readme_demo_runs_twice_on_one_directory(engine: str) -> None:
    with tempfile.TemporaryDirectory(prefix="flotilla-accept-") as data:
        for migrations in (r"(?m)^\d+ +100 +10[1-3] ", "An earlier run"):
            tour = run_demo(data)
            require_output(tour, "write and read", "Lisbon, Portugal")
            hosts = [rf"(?m)^127.0.0.1:{PORT + 100 * number} .*{MIXED[number % 3]}" for number in range(4)]
            require_output(tour, "add a fourth host", migrations, *hosts)
            require_output(tour, "kill a host", "kill -9", "Lisbon, Portugal")
            require_output(tour, "inspect a backup", "1001 keys")
            require_output(tour, "next steps", f"http://localhost:{PORT + 2}")


@check(["mixed"], builds=[])
def demo_opens_a_directory_of_flotilla_local(engine: str) -> None:
    with tempfile.TemporaryDirectory(prefix="flotilla-accept-") as data:
        run_transcript(
            f"$ flotilla local --engine {engine} --base-port {PORT} --data-dir '{data}' &\n"
            f"$ flotilla kv put earlier run --endpoints localhost:{PORT}")
        require_output(run_demo(data), "write and read", "earlier\trun")
        require(not list(Path(data).glob("host-*")), "the demo started a second cluster")


@check(["mixed"], builds=[])
def demo_refuses_invalid_flags_and_a_used_port(engine: str) -> None:
    port = free_ports(1)[0]
    with socket.create_server(("127.0.0.1", port)):
        for flag, value, code in (("--engine", "bolt", 64), ("--base-port", "x", 64), ("--base-port", str(port), 69)):
            done = subprocess.run(
                [DEMO, "--yes", flag, value], capture_output=True, text=True, timeout=600, env=BUILD_ENVIRONMENT)
            require(done.returncode == code and flag in done.stderr, str(done))
