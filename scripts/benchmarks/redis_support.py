"""Shared by the benchmarks of the Redis API."""

import argparse
import contextlib
import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, field

from bench_support import harness, wait_until_idle
from hosts_support import TTL_EVERY, Hosts, programs, start_hosts
from redis_checks import Line
from redis_differential_checks import standalone_redis

RANDOM: str = "__rand_int__"
SCRIPT: str = "return redis.call('set', KEYS[1], (redis.call('get', KEYS[1]) or 0) + 1)"
CLIENTS: int = 50
REFERENCE: str = "redis-server"


@dataclass
class Server:
    """A system that serves the Redis protocol."""

    pids: list[int]
    # One for each host of Flotilla. Other systems repeat their primary's, to get as many client processes.
    ports: list[int]
    master_port: Callable[[], int]
    # The command that makes a write durable, if its own reply does not.
    after_write: list[str] = field(default_factory=list)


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


def info(port: int, name: str) -> str:
    with Line(port) as line:
        return line.ask("INFO").decode().partition(f"\n{name}:")[2].partition("\r")[0]


def start_durable(options: argparse.Namespace, stack: contextlib.ExitStack, program: str, replicas: int = 0) -> Server:
    """Starts and loads a Redis or Valkey primary and its replicas. All sync every write."""
    def start(*flags: str) -> int:
        # A rewrite runs in a child process, whose CPU time is not counted, and which slows the next system's round.
        return stack.enter_context(standalone_redis(
            stack.enter_context(tempfile.TemporaryDirectory()), "--appendonly", "yes", "--appendfsync", "always",
            "--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync-delay", "0", *flags, program=program))

    primary = start()
    fill(primary, options.keys, options.value_size, TTL_EVERY)
    followers = [start("--replicaof", "127.0.0.1", str(primary)) for _ in range(replicas)]
    harness.wait_for(f"the replicas of {program}", lambda: all(
        info(port, "master_link_status") == "up" and info(port, "aof_rewrite_in_progress") == "0"
        for port in followers), 300)
    # With the primary, half of the replicas make a majority.
    return Server([int(info(port, "process_id")) for port in (primary, *followers)], [primary] * options.replicas,
                  lambda: primary, ["WAITAOF", "1", str((replicas + 1) // 2), "0"] if replicas else [])


def load_hosts(options: argparse.Namespace, hosts: Hosts) -> Server:
    fill(hosts.redis_ports[0], options.keys, options.value_size, TTL_EVERY)
    wait_until_idle(hosts.pids)
    # Sentinel names the leader's host. Builds before 0.5.0 do not, so this asks the replicas.
    return Server(hosts.pids, hosts.redis_ports, lambda: hosts.cluster.leader(100).resp_port)


def start_servers(options: argparse.Namespace, stack: contextlib.ExitStack) -> dict[str, Server]:
    """Starts and loads a durable redis-server and the hosts of each program."""
    return {REFERENCE: start_durable(options, stack, "redis-server")} | {
        name: load_hosts(options, stack.enter_context(start_hosts(name, program, options.engine, options.replicas)))
        for name, program in programs(options).items()}


def client_rates(program: str, ports: list[int], words: list[str], keys: int, connections: int = CLIENTS,
                 ) -> list[float]:
    """Runs one redis-benchmark or valkey-benchmark for each port, and returns the commands per second of each."""
    with contextlib.ExitStack() as stack:
        runs = []
        for number, port in enumerate(ports):
            clients = len(range(number, connections, len(ports)))
            options = ["-p", str(port), "-c", str(clients), "-r", str(keys), "--csv"]
            runs.append(stack.enter_context(
                subprocess.Popen([program, *options, *words], stdout=subprocess.PIPE, text=True)))
            stack.callback(runs[-1].kill)
        outputs = [run.communicate(timeout=300)[0] for run in runs]
    harness.require(not any(run.returncode for run in runs), f"{program} failed: {' '.join(words)[:40]}")
    return [float(output.splitlines()[-1].split('","')[1]) for output in outputs]


def rate(ports: list[int], words: list[str], keys: int, requests: int, connections: int = CLIENTS) -> float:
    """Operations per second, with one redis-benchmark for each port. `words` may begin with further options."""
    share = max(1, requests // len(ports))
    # All have the same number of requests, so the slowest one determines the total time.
    return len(ports) * min(client_rates("redis-benchmark", ports, ["-n", str(share), *words], keys, connections))
