"""Damages each file of a node directory in turn and starts the node on it."""

import argparse
import hashlib
import json
import random
import shutil
import signal
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from harness import MIXED, Cluster, Failure, Node, require, wait_for

REMEDIES: tuple[str, ...] = ("replace", "restore", "choose", "use the newer")


def digests(directory: str) -> dict[str, bytes]:
    """Leaves out the files that hold no data: the lock with its process id, and the disk space reserve."""
    files = (file for file in Path(directory).rglob("*") if file.is_file() and file.name not in ("LOCK", "RESERVE"))
    return {str(file.relative_to(directory)): hashlib.sha1(file.read_bytes()).digest() for file in files}


def variants(data: bytes, flips: int, generator: random.Random) -> Iterator[tuple[str, bytes | None]]:
    yield "missing", None
    if not data:
        return
    yield "empty", b""
    yield "halved", data[:len(data) // 2]
    for _ in range(flips):
        offset, bit = generator.randrange(len(data)), generator.randrange(8)
        if generator.random() < 0.5:
            # Page and block headers.
            offset = min(offset // 4096 * 4096 + offset % 32, len(data) - 1)
        flipped = data[:offset] + bytes([data[offset] ^ 1 << bit]) + data[offset + 1:]
        yield f"bit {bit} of byte {offset} flipped", flipped


def outcome(cluster: Cluster, node: Node, expected: dict[str, str]) -> str:
    """Starts the node and reads everything. Raises `Failure` unless that ends in all the data or a clear error."""
    before = digests(node.directory)
    Path(node.log).write_text("")
    node.start()
    try:
        wait_for("the start", lambda: node.process.poll() is not None or "listens on" in node.log_text(), pause=0.01)
        if "listens on" not in node.log_text():
            text = node.log_text()
            require(node.process.returncode == 1, f"exit {node.process.returncode}: {text[-300:]}")
            require(any(word in text for word in REMEDIES), f"no remedy: {text}")
            require(digests(node.directory) == before, f"the refused start changed files: {text}")
            return "refused"
        code, out, error = cluster.cli("kv", "scan", "--limit", "1000000", "-w", "json")
        require(node.process.poll() in (None, 1), f"exit {node.process.returncode}: {node.log_text()[-300:]}")
        if code != 0:
            require("damaged" in error + node.log_text(), f"unclear error: {error} {node.log_text()[-300:]}")
            return "read error"
        found = {pair["key"]: pair["value"] for pair in json.loads(out)}
        require(found == expected, f"{len(expected.items() - found.items())} of {len(expected)} keys are lost")
        return "complete"
    finally:
        node.kill()


def sweep(engine: str, restarts: int, value_bytes: int, flips: int, seed: int = 1) -> Counter[str]:
    """On RocksDB each restart adds a table per family, and eight tables are compacted into the next level."""
    generator = random.Random(seed)
    outcomes: Counter[str] = Counter()
    failures: list[str] = []
    with Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=2).up() as cluster:
        node = cluster.group(100)[0]
        expected: dict[str, str] = {}
        for turn in range(restarts + 1):
            if turn:
                node.kill(signal.SIGTERM)
                node.start()
            # Only the last writes are large: they fill several WAL files.
            size = value_bytes if turn == restarts else 100
            pairs = [(f"key-{turn:02}-{row:03}", generator.randbytes(size // 2).hex()) for row in range(200)]
            cluster.put_many(pairs)
            expected.update(pairs)
        node.kill(signal.SIGKILL if seed % 2 else signal.SIGTERM)
        original = Path(node.directory).rename(Path(cluster.path, "original"))
        for name in sorted(digests(str(original))):
            for what, data in variants((original / name).read_bytes(), flips, generator):
                shutil.copytree(original, node.directory, ignore=shutil.ignore_patterns("RESERVE"))
                if data is None:
                    Path(node.directory, name).unlink()
                else:
                    Path(node.directory, name).write_bytes(data)
                try:
                    outcomes[outcome(cluster, node, expected)] += 1
                except Failure as failure:
                    failures.append(f"{engine}, {name} {what}: {failure}")
                shutil.rmtree(node.directory)
    require(not failures, "\n".join(failures))
    return outcomes


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/check damage", description=__doc__)
    parser.add_argument("--engines", default=",".join(MIXED))
    parser.add_argument("--flips", type=int, default=10, help="bit flips per file")
    parser.add_argument("--value-bytes", type=int, default=100_000, help="size of the last 200 values")
    parser.add_argument("--seed", type=int, default=1, help="odd seeds kill the node, even ones stop it cleanly")
    options = parser.parse_args()
    code = 0
    for engine in options.engines.split(","):
        try:
            print(engine, dict(sweep(engine, 9, options.value_bytes, options.flips, options.seed)), flush=True)
        except Failure as failure:
            print(failure, file=sys.stderr)
            code = 1
    return code


if __name__ == "__main__":
    sys.exit(main())
