"""Chooses the checks, has them run side by side, and says which failed. What it takes: scripts/accept --help."""

import importlib
import sys
import time
from pathlib import Path

import checks
import runner
import selection
import timings

# Importing a module registers its checks.
for module in sorted(path.stem for path in Path(__file__).parent.glob("*_checks.py")) + ["costly_requests", "runtime_counts"]:
    importlib.import_module(module)

JOBS = 6


class Mistake(Exception):
    pass


class Options:
    def __init__(self, arguments):
        self.list = self.quick = self.rest = self.standard = self.record = False
        self.jobs, self.words, self.within, self.beside, self.excepted = JOBS, [], None, [], []
        arguments = list(arguments)
        while arguments:
            argument = arguments.pop(0)
            if argument in ("--list", "--quick", "--rest", "--standard", "--record"):
                setattr(self, argument[2:], True)
            elif argument.split("=")[0] == "--jobs":
                value = argument.partition("=")[2] if "=" in argument else arguments.pop(0) if arguments else ""
                if not value.isdigit() or not 1 <= int(value) <= 64:
                    raise Mistake("--jobs takes a number from 1 to 64")
                self.jobs = int(value)
            elif argument.split("=")[0] == "--within":
                value = argument.partition("=")[2] if "=" in argument else arguments.pop(0) if arguments else ""
                if not value.isdigit():
                    raise Mistake("--within takes minutes, a whole number")
                self.within = int(value)
            elif argument == "--beside":
                if not arguments or not arguments[0].isdigit():
                    raise Mistake("--beside takes the id of a process")
                self.beside.append(int(arguments.pop(0)))
            elif argument == "--except":
                if not arguments or not arguments[0]:
                    raise Mistake("--except takes a part of a check's name")
                self.excepted.append(arguments.pop(0))
            elif argument.startswith("-"):
                raise Mistake(f"unknown argument {argument}; --help shows what it takes")
            else:
                self.words.append(argument)

    def chosen(self):
        for word in self.words + self.excepted:
            if not any(word in row.name for row in checks.CHECKS):
                raise Mistake(f"no check is named like {word}; --list shows them")
        rows = selection.standard(checks.CHECKS) if self.standard or self.quick or self.rest else checks.CHECKS
        if self.quick != self.rest:
            rows = [row for row in rows if selection.is_quick(row) == self.quick]
        rows = [row for row in rows if not any(word in row.name for word in self.excepted)]
        for word in self.words or [""]:
            if not any(word in row.name for row in rows):
                raise Mistake(f"--quick, --rest, --standard or --except leaves out every check named *{word}*")
        return [row for row in rows if not self.words or any(word in row.name for word in self.words)]


def tell(result):
    head = {"ok": "ok      ", "failed": "FAILED  "}[result.outcome]
    sentence = f": {result.sentence}" if result.sentence else ""
    print(f"{head}{result.check.name} ({result.seconds:.1f} s, CPU {result.work:.1f}){sentence}", flush=True)
    if result.said.strip():
        print(result.said.rstrip("\n"), flush=True)


def main(arguments):
    try:
        options = Options(arguments)
        chosen = options.chosen()
    except Mistake as mistake:
        print(f"accept: {mistake}", file=sys.stderr)
        return 64
    if options.list:
        for row in chosen:
            print(row.name)
        return 0
    runs = runner.Runner(options.jobs, tell, None if options.within is None else options.within * 60)
    start = time.monotonic()
    results = runs.run(chosen, lambda check: timings.of(check).seconds, options.beside)
    took = time.monotonic() - start
    if runs.stopped is not None:
        print(f"accept: stopped after {len(results)} of {len(chosen)} checks", file=sys.stderr)
        return 128 + runs.stopped
    if options.record:
        timings.record(results, selection.standard(checks.CHECKS))
    slowest = sorted(results, key=lambda result: result.seconds, reverse=True)[:10]
    if len(results) > 1:
        together, work = (sum(getattr(result, field) for result in results) for field in ("seconds", "work"))
        print(f"\n{took:.0f} s, {options.jobs} side by side; the checks took {together:.0f} s, CPU {work:.0f} s. The slowest:")
        for result in slowest:
            print(f"{result.seconds:7.1f} s, CPU {result.work:5.1f} s  {result.check.name}")
        for result in results:
            if result.outcome == "failed":
                # The beginning of what it said: a cluster tells its warnings first.
                tell(result._replace(said="\n".join(result.said.split("\n")[:12])))
    if failed := [result.check.name for result in results if result.outcome == "failed"]:
        print(*(f"FAILED  {name}" for name in failed), sep="\n")
    if runs.left_out:
        names = ", ".join(check.name for check in runs.left_out)
        print(f"FAILED  {len(runs.left_out)} did not start within {options.within} minutes: {names}")
    if options.excepted:
        print(f"left out by --except: {', '.join(options.excepted)}")
    passed = sum(result.outcome == "ok" for result in results)
    print(f"{passed} passed, {len(chosen) - passed} failed", flush=True)
    return 0 if passed == len(chosen) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
