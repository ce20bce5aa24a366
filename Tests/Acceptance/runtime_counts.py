"""What nodes and a client ask of Swift's runtime for one operation, by the function that asks.

    runtime_counts.py PROGRAM [ENGINE] [WORK] [CALLERS]

PROGRAM is `flotilla-counted` (scripts/lib/swift-build says where it is); Benchmarks/CRuntimeCounts has the table that is read here.
"""

import bisect
import collections
import contextlib
import functools
import json
import os
import re
import struct
import subprocess
import sys
import time

from checks import check
from harness import ROOT, Cluster, built, require

KINDS = {1: "allocation", 2: "lookup", 3: "read"}
ROW = struct.Struct("=3Q13Q")
with open(os.path.join(ROOT, "Package.swift")) as manifest:
    OURS = set(re.findall(r'\bmodule\(\s*"(\w+)"', manifest.read()))


def module(symbol):
    """Whose function it is; nobody's if it is of Swift's own libraries, which do what their callers have them do."""
    found = re.match(r"\$s(\d+)", symbol)
    name = found and symbol[found.end():found.end() + int(found[1])]
    return None if name in ("Synchronization", "DequeModule") else name


def readable(symbols):
    done = subprocess.run(["swift", "demangle", "--simplified", "--compact"], input="\n".join(symbols), capture_output=True, text=True)
    return dict(zip(symbols, done.stdout.splitlines() or symbols))


class Counted:
    """One group whose nodes count. Counts are by (kind, the innermost function that is somebody's)."""

    def __init__(self, program, cluster):
        self.program, self.cluster = program, cluster
        self.environment = {"FLOTILLA_COUNTS": cluster.path}
        listed = subprocess.run(["nm", "-n", "--defined-only", program], capture_output=True, text=True, check=True).stdout
        rows = [line.split(maxsplit=2) for line in listed.splitlines()]
        start = next(int(address, 16) for address, _, name in rows if name == "__executable_start")
        self.offsets = [int(address, 16) - start for address, _, _ in rows]
        self.symbols = [name for _, _, name in rows]

    @functools.cache
    def owner(self, *callers: int) -> str:
        # A return address is behind its call, and may be the next function's first.
        symbols = [self.symbols[bisect.bisect_right(self.offsets, caller - 1) - 1] for caller in callers if caller]
        return next(filter(module, symbols), symbols[-1])

    def of(self, process):
        counts = collections.Counter()
        with open(os.path.join(self.cluster.path, str(process.pid)), "rb") as file:
            for _, kind, count, *callers in ROW.iter_unpack(file.read()):
                if count and callers[0]:
                    counts[KINDS[kind], self.owner(*callers)] += count
        return counts

    def of_nodes(self):
        return sum((self.of(node.process) for node in self.cluster.group(100)), collections.Counter())

    def idle_rates(self):
        """The counts per second of the three nodes without requests."""
        before, began = self.of_nodes(), time.monotonic()
        time.sleep(2)
        counts = self.of_nodes() - before
        seconds = time.monotonic() - began
        return {key: count / seconds for key, count in counts.items()}

    def bench(self, work, callers):
        """For one operation: the counts of the three nodes together, and of the client; and how many seconds all of them took."""
        before, began = self.of_nodes(), time.monotonic()
        with subprocess.Popen(
                [self.program, "bench", "cluster", "--endpoints", self.cluster.endpoints, "--work", work, "--clients", str(callers),
                 "--count", str(OPERATIONS_PER_CALLER * min(callers, 10)), "--key-space", "16", "-w", "json"],
                stdout=subprocess.PIPE, env=dict(os.environ, **self.environment)) as bench:
            try:
                out, _ = bench.communicate(timeout=180)
            finally:
                bench.kill()
        require(bench.returncode == 0, f"the bench ends with {bench.returncode}")
        done = json.loads(out)[0]["operations"]
        return {
            who: {key: count / done for key, count in counts.items()}
            for who, counts in (("nodes", self.of_nodes() - before), ("client", self.of(bench)))}, time.monotonic() - began


@contextlib.contextmanager
def counted(program, engine, **options):
    cluster = Cluster(engine, groups=(100,), server=program, **options)
    group = Counted(program, cluster)
    with cluster.up(group.environment):
        cluster.wait_settled()
        yield group


def ours(counts, kind):
    """(count, function), the most first."""
    return sorted(((count, symbol) for (of, symbol), count in counts.items() if of == kind and module(symbol) in OURS), reverse=True)


# Of a lone caller, who has each frame, round and batch to himself: 33 and 16 were counted.
# The request pipeline adds four to each.
ALLOCATIONS = {"put": 46, "get": 26}
# These bounds include the ticks and heartbeats of this many seconds. Those of a longer run are subtracted.
SECONDS_INCLUDED = 4
OPERATIONS_PER_CALLER = 2_000


@check(["mixed"], alone="others would make the seconds many", builds=["flotilla-counted"])
def the_hot_path_looks_no_type_up(engine):
    with counted(built("flotilla-counted"), engine) as group:
        for work, allowed in ALLOCATIONS.items():
            found, seconds = group.bench(work, 1)
            if seconds > SECONDS_INCLUDED:
                rates, excess = group.idle_rates(), (seconds - SECONDS_INCLUDED) / OPERATIONS_PER_CALLER
                found["nodes"] = {key: max(0, count - rates.get(key, 0) * excess) for key, count in found["nodes"].items()}
            for who, counts in found.items():
                require(any(kind == "lookup" for kind, _ in counts), f"{who}: not even SwiftNIO's lookups are counted")
                # What happens once, or by the clock, is far below it.
                often = {symbol: count for count, symbol in ours(counts, "lookup") if count >= 0.5}
                said = [f"{name} {often[symbol]:.1f}" for symbol, name in readable(list(often)).items()] if often else []
                require(not often, f"{who} look types up for each {work}: {'; '.join(said)}")
            allocations = sum(count for count, _ in ours(found["nodes"], "allocation"))
            print(f"   {allocations:.1f} allocations in three nodes for a lone {work}")
            require(0 < allocations <= allowed, f"{allocations:.1f} allocations for a {work}; runtime_counts.py says whose")


def show(who, counts, work):
    names = readable([symbol for _, symbol in counts])
    for kind in KINDS.values():
        rows = sorted(((count, symbol) for (of, symbol), count in counts.items() if of == kind), reverse=True)
        own = sum(count for count, _ in ours(counts, kind))
        print(f"\n{who}: {sum(count for count, _ in rows):.2f} {kind}s for a {work}, {own:.2f} of them ours")
        for count, symbol in rows:
            if count >= 0.02:
                print(f"{count:7.2f}  {module(symbol) or 'Swift'}: {names[symbol][:150]}")


if __name__ == "__main__":
    if not 2 <= len(sys.argv) <= 5:
        sys.exit(__doc__)
    program, engine, work, callers = sys.argv[1:] + ["rocksdb", "put", "64"][len(sys.argv) - 2:]
    with counted(program, engine) as group:
        for who, counts in group.bench(work, int(callers))[0].items():
            show(who, counts, work)
