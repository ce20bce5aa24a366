"""Shared by the benchmarks of the Redis API."""

import argparse
import contextlib
import subprocess
import tempfile
from functools import partial

from bench_support import harness, interleave, wait_until_idle
from hosts_support import TTL_EVERY, programs, start_hosts
from redis_checks import Line
from redis_differential_checks import standalone_redis

RANDOM: str = "__rand_int__"
SCRIPT: str = "return redis.call('set', KEYS[1], (redis.call('get', KEYS[1]) or 0) + 1)"
CLIENTS: int = 50
REFERENCE: str = "redis-server"


def workloads(value_size: int) -> dict[str, list[str]]:
    """Arguments of redis-benchmark. RPOP removes the elements that LPUSH has added."""
    value = "v" * value_size
    return {
        "SET": ["SET", f"key:{RANDOM}", value],
        "SET, pipeline 16": ["-P", "16", "SET", f"key:{RANDOM}", value],
        "GET": ["GET", f"key:{RANDOM}"],
        "GET, pipeline 16": ["-P", "16", "GET", f"key:{RANDOM}"],
        "LPUSH": ["LPUSH", "list", value],
        "RPOP": ["RPOP", "list"],
        "HSET": ["HSET", "hash", RANDOM, value],
        "ZADD": ["ZADD", "zset", RANDOM, RANDOM],
        "Script: GET and SET of one key": ["EVAL", SCRIPT, "1", "counter"],
    }


def fill(port: int, keys: int, value_size: int, ttl_every: int = 0) -> None:
    """Writes the keys that redis-benchmark draws for `key:__rand_int__`."""
    value = b"v" * value_size
    batch = max(1, min(1_000, (1 << 20) // value_size))
    with Line(port, 120) as line:
        for start in range(0, keys, batch):
            numbers = range(start, min(keys, start + batch))
            replies = line.pipeline(
                ["MSET", *(word for number in numbers for word in (b"key:%012d" % number, value))],
                *(["EXPIRE", b"key:%012d" % number, 86_400] for number in numbers
                  if ttl_every and number % ttl_every == 0))
            harness.require(set(replies) <= {b"+OK", b":1"}, f"loading the keys failed: {set(replies)}")


def start_servers(options: argparse.Namespace, stack: contextlib.ExitStack) -> dict[str, list[int]]:
    """Starts and loads a durable redis-server and the hosts of each program. Returns their Redis ports."""
    directory = stack.enter_context(tempfile.TemporaryDirectory())
    port = stack.enter_context(standalone_redis(directory, "--appendonly", "yes", "--appendfsync", "always"))
    fill(port, options.keys, options.value_size, TTL_EVERY)
    servers = {REFERENCE: [port] * options.replicas}
    for name, program in programs(options).items():
        hosts = stack.enter_context(start_hosts(name, program, options.engine, options.replicas))
        fill(hosts.redis_ports[0], options.keys, options.value_size, TTL_EVERY)
        wait_until_idle(hosts.pids)
        servers[name] = hosts.redis_ports
    return servers


def rate(ports: list[int], words: list[str], keys: int, requests: int, connections: int = CLIENTS) -> float:
    """Operations per second, with one redis-benchmark for each port. `words` may begin with further options."""
    share = max(1, requests // len(ports))
    with contextlib.ExitStack() as stack:
        runs = []
        for number, port in enumerate(ports):
            clients = len(range(number, connections, len(ports)))
            options = ["-p", str(port), "-c", str(clients), "-r", str(keys), "-n", str(share), "--csv"]
            runs.append(stack.enter_context(
                subprocess.Popen(["redis-benchmark", *options, *words], stdout=subprocess.PIPE, text=True)))
            stack.callback(runs[-1].kill)
        outputs = [run.communicate(timeout=300)[0] for run in runs]
    harness.require(not any(run.returncode for run in runs), f"redis-benchmark failed: {' '.join(words)[:40]}")
    # All have the same number of requests, so the slowest one determines the total time.
    return len(ports) * min(float(output.splitlines()[-1].split('","')[1]) for output in outputs)


def compare(options: argparse.Namespace, servers: dict[str, list[int]], words: list[str]) -> dict[str, list[float]]:
    """The rates of each server in interleaved rounds."""
    requests = options.requests * (4 if words[0] == "-P" else 1)
    return interleave(options.rounds, {
        name: partial(rate, ports, words, options.keys, requests) for name, ports in servers.items()})
