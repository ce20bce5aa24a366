"""Shared by the benchmark scripts: options, the load generator, process counters, tables and plots."""

import argparse
import contextlib
import html
import json
import os
import re
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

ROOT: Path = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "Tests/Acceptance"))
import harness as harness  # noqa: E402

PAGE: Path = ROOT / "docs/reference/benchmarks.md"
ENGINES: list[str] = ["rocksdb", "lmdb", "sqlite"]
YCSB: list[str] = ["ycsb-c", "ycsb-b", "ycsb-a", "ycsb-f", "ycsb-e"]
COLORS: list[str] = ["#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00"]
Result = dict[str, Any]
Name = TypeVar("Name")
Value = TypeVar("Value")


@dataclass
class System:
    """A running cluster of Flotilla or etcd."""

    name: str
    pids: list[int]
    addresses: list[str]
    directory: str

    def target(self) -> str:
        return f"--endpoints={','.join(self.addresses)}"


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def add_sizes(parser: argparse.ArgumentParser, **defaults: int) -> None:
    for name, default in defaults.items():
        parser.add_argument(f"--{name.replace('_', '-')}", type=positive, default=default, help=f"default: {default}")


def parse(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Adds the common options, and points the harness at the binary."""
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("--binary", default=harness.PROGRAM, help="the flotilla program (default: output/flotilla)")
    parser.add_argument("--output", type=Path, default=ROOT / "output/benchmarks", help="directory for the results")
    parser.add_argument("--publish", action="store_true", help="also update docs/reference/benchmarks.md")
    options: argparse.Namespace = parser.parse_args()
    if not os.access(options.binary, os.X_OK):
        parser.error(f"{options.binary} is not a program; run scripts/build or give --binary")
    harness.PROGRAM = os.path.abspath(options.binary)
    options.output.mkdir(parents=True, exist_ok=True)
    # An exception stops the clusters and removes their data.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    return options


def generate(target: str, work: str, keys: int, value_size: int, *flags: str) -> Result:
    """Runs the load generator. `target` is its --endpoints or --etcd flag."""
    result = json.loads(subprocess.check_output([
        harness.PROGRAM, "bench", "cluster", target, f"--work={work}", "--loaded", f"--key-space={keys}",
        f"--value-size={value_size}", "--timeout=120", "-w", "json", *flags]))[0]
    if result["errors"]:
        sys.exit(f"{work}: {result['errors']} operations failed: {result['firstError']}")
    print(f"{work}, {keys:,} keys: {result['operationsPerSecond']:,.0f}/s for {result['seconds']:.1f} s",
          file=sys.stderr)
    return result


def bench_engines(*flags: str) -> Result:
    """Runs `flotilla bench engines`, which prints its own progress and errors."""
    done = subprocess.run([harness.PROGRAM, "bench", "engines", "-w", "json", *flags], stdout=subprocess.PIPE)
    if done.returncode:
        sys.exit(done.returncode)
    return json.loads(done.stdout)


def with_spread(value: float, low: float, high: float) -> str:
    """A value and the range of its rounds."""
    form = ",.0f" if value >= 100 else ".1f"
    return f"{value:{form}}" + (f" ({low:{form}}–{high:{form}})" if high > low else "")


def spread(ratios: list[float]) -> str:
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f})"


def relative(ours: Iterable[float], theirs: Iterable[float]) -> str:
    """The median and range of the ratios of each round."""
    return spread([left / right for left, right in zip(ours, theirs, strict=True)])


def interleave(rounds: int, measurements: Mapping[Name, Callable[[], Value]]) -> dict[Name, list[Value]]:
    """Runs every measurement once per round. Every other round has the reverse order."""
    results: dict[Name, list[Value]] = {name: [] for name in measurements}
    for number in range(rounds):
        for name in list(measurements)[::-1 if number % 2 else 1]:
            results[name].append(measurements[name]())
    return results


def cpu_seconds(pid: int) -> float:
    """Reads the clock that clock_getcpuclockid(3) names. /proc/PID/stat has a resolution of only 10 ms."""
    return time.clock_gettime(~pid << 3 | 2)


def counter(pid: int, file: str, name: str) -> int:
    """A number from /proc/PID/io or /proc/PID/status."""
    return int(Path(f"/proc/{pid}/{file}").read_text().split(f"{name}:")[1].split()[0])


def wait_until_idle(pids: list[int], seconds: float = 30) -> None:
    """Lets flushes and compactions finish."""
    for _ in range(int(2 * seconds)):
        before: float = sum(map(cpu_seconds, pids))
        time.sleep(0.5)
        if sum(map(cpu_seconds, pids)) - before < 0.05 * min(3, len(pids)):
            return


def warm_page_cache(directory: str) -> None:
    """Reads all files below a directory. A virtual machine can evict idle pages even while memory is free."""
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError), open(Path(parent, name), "rb", buffering=0) as file:
                while file.read(1 << 20):
                    pass


def plot(groups: dict[str, dict[str, float]]) -> str:
    """An SVG bar chart of operations per second."""
    parts: list[str] = ['<text x="10" y="20">Operations per second; each workload has its own scale</text>']
    y: int = 46
    for group, bars in groups.items():
        parts.append(f'<text x="10" y="{y}" font-weight="bold">{html.escape(group)}</text>')
        for index, (name, value) in enumerate(bars.items()):
            width: int = round(380 * value / max(bars.values()))
            parts.append(
                f'<text x="250" y="{y}" text-anchor="end">{html.escape(name)}</text>'
                f'<rect x="258" y="{y - 12}" width="{width}" height="15" fill="{COLORS[index % len(COLORS)]}"/>'
                f'<text x="{264 + width}" y="{y}">{value:,.0f}</text>')
            y += 18
        y += 12
    return (f'<svg xmlns="http://www.w3.org/2000/svg" width="720" height="{y}" font-family="sans-serif" font-size="13">'
            '<rect width="100%" height="100%" fill="white"/>\n' + "\n".join(parts) + "\n</svg>\n")


def published(name: str) -> tuple[str, dict[str, dict[str, str]]]:
    """The caption and the cells of a table on the page. Both are empty if the page does not have it."""
    section: str = PAGE.read_text().partition(f"<!-- {name} -->\n")[2].partition("<!-- end -->")[0]
    rows: list[list[str]] = [
        [cell.strip() for cell in line.split("|")[1:-1]] for line in section.splitlines() if line.startswith("|")]
    return section.partition("\n\n")[0], {row: dict(zip(rows[0][1:], cells, strict=True)) for row, *cells in rows[2:]}


class Table:
    """Saved after every change, so that an interrupted run keeps its results."""

    def __init__(self, options: argparse.Namespace, name: str, caption: str) -> None:
        self.options: argparse.Namespace = options
        self.name: str = name
        self.caption: str = caption
        self.cells: dict[str, dict[str, str]] = {}
        self.bars: dict[str, dict[str, float]] = {}
        if options.publish and not published(name)[1]:
            print(f"{PAGE.name} has no table {name}, so --publish does not change it", file=sys.stderr)

    def set(self, row: str, column: str, text: str, bar: float | None = None) -> None:
        print(f"{row} | {column} | {text}", flush=True)
        self.cells.setdefault(row, {})[column] = text
        if bar is not None:
            self.bars.setdefault(row, {})[column] = bar
        (self.options.output / f"{self.name}.md").write_text(self.markdown())
        self.save_plot(self.options.output)
        if self.options.publish:
            self.publish()

    def save_plot(self, directory: Path) -> None:
        if self.bars:
            (directory / f"benchmark-{self.name}.svg").write_text(plot(self.bars))

    def publish(self) -> None:
        """The page chooses the rows and columns. Figures that were measured under another caption are cleared."""
        caption, cells = published(self.name)
        if not cells:
            return
        for row, old in cells.items():
            for column in old:
                old[column] = self.cells.get(row, {}).get(column, old[column] if caption == self.caption else "")
        section: str = f"(?s)(?<=<!-- {self.name} -->\n).*?(?=<!-- end -->)"
        PAGE.write_text(re.sub(section, lambda _: self.markdown(cells) + "\n", PAGE.read_text(), count=1))
        self.save_plot(PAGE.parent)

    def markdown(self, cells: dict[str, dict[str, str]] | None = None) -> str:
        cells = cells or self.cells
        columns: list[str] = list(dict.fromkeys(column for row in cells.values() for column in row))
        rows: list[list[str]] = [["", *columns], ["---"] * (len(columns) + 1)]
        rows += [[name, *(row.get(column, "") for column in columns)] for name, row in cells.items()]
        image: str = f"\n![Throughput by workload](benchmark-{self.name}.svg)\n" if self.bars else ""
        return f"{self.caption}\n\n" + "".join(f"| {' | '.join(row)} |\n" for row in rows) + image
