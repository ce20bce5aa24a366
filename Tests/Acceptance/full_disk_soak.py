"""Fills small disks with mixed commands, deletes the keys and writes again, without a restart."""

import argparse
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import MIXED, Failure, require, wait_for
from small_disks import MIB, small_disks

USABLE_MIB = 120
CLIENTS = 4
COPY_SCRIPT = "return redis.call('COPY', KEYS[1], KEYS[2])"


def commands(rng, tag):
    """One pipeline on the keys of a hash tag."""
    new = f"{tag}{rng.getrandbits(48):x}"
    size = rng.choice([30, 400, 2_100, 7_000, 100_000, 500_000])
    values = [rng.randbytes(size) for _ in range(min(500, 500_000 // size))]
    members = [rng.randbytes(40) for _ in range(300)]
    source = tag + rng.choice(["list", "hash", "set", "zset", "text"])
    return rng.choice(
        [
            [("SET", f"{rng.getrandbits(48):x}", value) for value in values],
            [("SET", f"{new}.{number}", value, "EX", 3_600) for number, value in enumerate(values)],
            [("RPUSH", tag + "list", *values, new), ("LINSERT", tag + "list", "BEFORE", new, "x")],
            [("HSET", tag + "hash", *(word for pair in zip(members, values, strict=False) for word in pair))],
            [("SADD", tag + "set", *members), ("SUNIONSTORE", new, tag + "set")],
            [("ZADD", tag + "zset", *(word for member in members for word in (rng.random(), member)))],
            [("XADD", tag + "stream", "*", "field", value) for value in values],
            [("SETRANGE", tag + "text", rng.randrange(2 * MIB), values[0]), ("SETBIT", new, rng.randrange(8 * MIB), 1)],
            [("COPY", source, f"{new}.{number}") for number in range(3)],
            [("EVAL", COPY_SCRIPT, 2, source, new)],
            [("LREM", tag + "list", 1, "x"), ("LPOP", tag + "list", 2)],
        ]
    )


def fill(disks, seed):
    rng, refusals = random.Random(seed), 0
    with disks.connect() as line:
        while refusals < 25:
            refusals += not all(disks.offer(commands(rng, f"{{{seed}}}"), line))


def delete(disks, rng):
    method = rng.choice(["FLUSHALL", "DEL", "PEXPIRE"])
    keys = sorted(key[1:] for key in disks.line.ask("KEYS", "*")[1:])
    rng.shuffle(keys)
    if method == "FLUSHALL":
        disks.run([("FLUSHALL",)])
    elif method == "DEL":
        disks.run([("DEL", key) for key in keys])
    else:
        for start in range(0, len(keys), 500):
            # Setting a TTL rewrites the value, so it may be refused.
            page = keys[start : start + 500]
            executed = disks.offer([("PEXPIRE", key, 1_000) for key in page])
            disks.run([("DEL", key) for key, done in zip(page, executed, strict=True) if not done])
    wait_for("an empty database", lambda: disks.line.ask("DBSIZE") == b":0")
    return f"{len(keys)} keys removed by {method}"


def read_until(disks, done):
    """Returns the slowest read in seconds, and the least free space in bytes."""
    slowest, free = 0.0, float("inf")
    with disks.connect() as line:
        while not done.wait(0.02):
            start = time.monotonic()
            reply = line.ask("GET", "absent")
            require(reply == b"$-1", f"a read failed: {reply}")
            slowest, free = max(slowest, time.monotonic() - start), min(free, *map(disks.free, disks.nodes))
    return slowest, free


def run_round(disks, rng):
    done = threading.Event()
    with ThreadPoolExecutor(CLIENTS + 1) as pool:
        reader = pool.submit(read_until, disks, done)
        try:
            list(pool.map(lambda seed: fill(disks, seed), [rng.getrandbits(32) for _ in range(CLIENTS)]))
            disks.fill("rest", rng.choice([400, 3_000, 50_000]))
            summary = delete(disks, random.Random(rng.random()))
            disks.require_recovery(USABLE_MIB // 3)
            disks.run([("FLUSHALL",)])
        finally:
            done.set()
    slowest, free = reader.result()
    return f"{summary}; least free space {free // MIB} MiB; slowest read {slowest:.2f} s"


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/check full-disk", description=__doc__)
    parser.add_argument("--engines", default=",".join(MIXED), help="`mixed` gives each replica another engine")
    parser.add_argument("--replicas", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--seed", type=int, default=1, help="selects the commands, but not their timing")
    options = parser.parse_args()
    code = 0
    for engine in options.engines.split(","):
        rng = random.Random(options.seed)
        try:
            with small_disks(engine, [USABLE_MIB] * options.replicas, shards=4) as disks:
                for number in range(1, options.rounds + 1):
                    print(f"{engine}, round {number}: {run_round(disks, rng)}", flush=True)
        except (Failure, OSError) as failure:
            print(f"{engine}, seed {options.seed}: {failure}", file=sys.stderr)
            code = 1
    return code
