"""Shared by the benchmarks of the Redis API."""

import argparse
import contextlib
import os
import statistics
import subprocess

from bench_support import harness

RANDOM: str = "__rand_int__"
SCRIPT: str = "return redis.call('set', KEYS[1], (redis.call('get', KEYS[1]) or 0) + 1)"


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--baseline", type=lambda path: os.path.abspath(path),
                        help="another flotilla program to measure in each round")
    parser.add_argument("--replicas", type=int, default=3)


def start_groups(options: argparse.Namespace, stack: contextlib.ExitStack) -> dict[str, int]:
    """Starts a standalone group for each program, and returns the Redis ports of their leaders."""
    ports = {}
    for name, program in {"Flotilla": harness.PROGRAM, "Baseline": options.baseline}.items():
        if program:
            cluster = harness.Cluster(options.engine, (100,), options.replicas, controllers=1, shards=1,
                                      resp=["--resp-standalone"], server=program)
            ports[name] = stack.enter_context(cluster).up().leader(100).resp_port
    return ports


def rate(port: int, words: list[str], keys: int, requests: int, clients: int = 50) -> float:
    """Operations per second. `words` may begin with further options of redis-benchmark."""
    options = ["-p", str(port), "-c", str(clients), "-r", str(keys), "-n", str(requests), "--csv"]
    output = subprocess.check_output(["redis-benchmark", *options, *words], text=True, timeout=300)
    return float(output.splitlines()[-1].split('","')[1])


def spread(ratios: list[float]) -> str:
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f})"
