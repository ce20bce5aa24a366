"""Measures the tables behind the advice on engines. Run it as `scripts/bench engines --publish`."""

import argparse

from bench_support import Result, Table, bench_engines, parse, with_spread

# Each row shows the rate of a workload and batch size, or a measure of the report's summary.
Rows = dict[str, tuple[str, int | None] | str]
ALONE: Rows = {
    "Synced batches of 32 writes (log-apply), keys/s": ("log-apply", 32),
    "Synced single writes (log-apply), keys/s": ("log-apply", 1),
    "Reads, keys/s": ("get", None),
    "Reads and buffered writes (ycsb-a), keys/s": ("ycsb-a", None),
    "Disk space after compaction, MiB": "Disk space",
    "Write amplification of the synced batches": "Bytes written",
}
ON_HOSTS: Rows = {
    "Writes, keys/s": ("write", None),
    "Reads, keys/s": ("get", None),
    "Reads and writes (ycsb-a), keys/s": ("ycsb-a", None),
    "Short scans (ycsb-e), operations/s": ("ycsb-e", None),
    "Write p99, µs": "Write p99",
    "Read p99, µs": "Read p99",
}


def fill(options: argparse.Namespace, name: str, rows: Rows, keys: int, *flags: str) -> None:
    report: Result = bench_engines(f"--keys={keys}", *flags)
    facts = report["environment"]
    table = Table(options, name, (
        f"{keys:,} keys, {facts['cache']} of cache, and {facts['rounds'].replace(' of ', ' rounds of ')}. "
        f"RocksDB {facts['rocksdb']}, LMDB {facts['lmdb']}, SQLite {facts['sqlite']}.\nfsync: {facts['fsync']}."))
    for row, source in rows.items():
        for result in report["results"]:
            if (result["workload"], result.get("batch")) == source:
                rates = (result[f"keysPerSecond{suffix}"] for suffix in ("", "Min", "Max"))
                table.set(row, result["engine"], with_spread(*rates))
        for finding in report["summary"]:
            for entry in finding["ranking"]["entries"] if finding["measure"] == source else []:
                figures = (entry["estimate"][field] for field in ("value", "min", "max"))
                table.set(row, entry["engine"], with_spread(*figures))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="a smoke test that publishes nothing")
    options = parse(parser)
    options.publish &= not options.quick
    keys, seconds = (2000, 0.05) if options.quick else (500_000, 1)
    fill(options, "engine-hosts", ON_HOSTS, keys, "--cluster", f"--seconds={3 * seconds}")
    fill(options, "engine-choice", ALONE, keys, "--work=get,log-apply,ycsb-a", "--batch=1,32", f"--seconds={seconds}",
         "--rounds=4")


if __name__ == "__main__":
    main()
