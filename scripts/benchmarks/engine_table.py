"""Measures the tables behind the advice on engines. Run it as `scripts/bench engines --publish`."""

import argparse

from bench_support import Result, Table, bench_engines, parse, with_spread

WORKLOADS: str = "get,scan,get-cold,transfer,log-apply,read-while-writing,ycsb-a,ycsb-b,ycsb-e,queue"
CONCURRENT: str = "read-while-writing,ycsb-a,ycsb-b,ycsb-c,ycsb-e,ycsb-f"
SEQUENTIAL: str = "get,get-miss,snapshot-get,multi-get,scan,export,ingest,transfer,checkpoint,write,log-apply,queue"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="a smoke test that publishes nothing")
    options = parse(parser)
    options.publish &= not options.quick
    keys, seconds = (2000, 0.05) if options.quick else (500_000, 1)
    flags = [f"--work={WORKLOADS}", "--batch=1,32", f"--keys={keys}", f"--seconds={seconds}", "--rounds=4"]
    rank(options, "engine-choice", keys, bench_engines(*flags, f"--html={options.output / 'engines.html'}"))
    rank(options, "engine-hosts", keys, bench_engines("--cluster", f"--keys={keys}", f"--seconds={3 * seconds}"))
    keys = min(keys, 100_000)
    table = Table(
        options, "engine-raw", f"Throughput relative to the library with {keys:,} keys; medians of 6 rounds.")
    shares: dict[tuple[str, str], list[str]] = {}
    for work, threads in [(SEQUENTIAL, 1), (CONCURRENT, 1), (CONCURRENT, 2)]:
        flags = [f"--work={work}", f"--threads={threads}", f"--keys={keys}", f"--seconds={seconds / 5:.2f}"]
        for result in bench_engines("--raw", "--batch=32", "--rounds=6", *flags)["results"]:
            if "shareOfRaw" in result:
                cell = (title(result) + (", 1 / 2 threads" if work == CONCURRENT else ""), result["engine"])
                shares.setdefault(cell, []).append(f"{result['shareOfRaw']:.2f}")
                table.set(*cell, " / ".join(shares[cell]))


def rank(options: argparse.Namespace, name: str, keys: int, report: Result) -> None:
    facts = report["environment"]
    table = Table(
        options, name,
        f"{keys:,} keys, a cache size of {facts['cache']}, rounds: {facts['rounds']}. "
        f"RocksDB {facts['rocksdb']}, LMDB {facts['lmdb']}, SQLite {facts['sqlite']}.\nfsync: {facts['fsync']}.")
    engines = list(dict.fromkeys(result["engine"] for result in report["results"]))
    shown = set()
    for finding in report["summary"]:
        workload = finding["workload"].replace(", 256 B", "")
        row = f"{finding['measure']}, {finding['unit']} ({workload})"
        estimates = {entry["engine"]: entry["estimate"] for entry in finding["ranking"]["entries"]}
        for engine in engines:
            table.set(row, engine, with_spread(*(estimates[engine][field] for field in ("value", "min", "max"))))
        best = finding["ranking"]["best"]
        table.set(row, "Best", ("tie: " if len(best) > 1 else "") + ", ".join(best))
        if finding["unit"] == "keys/s":
            shown.add(workload)
    for result in report["results"]:
        if title(result) not in shown and result["workload"] != "transfer":
            rates = (result[f"keysPerSecond{suffix}"] for suffix in ("", "Min", "Max"))
            table.set(f"Keys/s ({title(result)})", result["engine"], with_spread(*rates))


def title(result: Result) -> str:
    batch = f"batch {result['batch']}" if "batch" in result else None
    return ", ".join(filter(None, [result["workload"], batch, result.get("durability")]))


if __name__ == "__main__":
    main()
