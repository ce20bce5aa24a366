"""Chooses the checks, has them run side by side, and says which failed. What it takes: scripts/accept --help."""

import json
import os
import sys
import time

import abort_checks  # noqa: F401 (registers its checks)
import auth_checks  # noqa: F401
import auth_matrix_checks  # noqa: F401
import background_checks  # noqa: F401
import browser_checks  # noqa: F401
import certificate_chain_checks  # noqa: F401
import certificate_expiry_checks  # noqa: F401
import checks
import cli_checks  # noqa: F401
import compaction_checks  # noqa: F401
import collection_tool_checks  # noqa: F401
import compatibility_checks  # noqa: F401
import config_checks  # noqa: F401
import consistency_checks  # noqa: F401
import damage_checks  # noqa: F401
import costly_requests  # noqa: F401
import dashboard_checks  # noqa: F401
import deployment_checks  # noqa: F401
import docs_checks  # noqa: F401
import engine_checks  # noqa: F401
import expiry_checks  # noqa: F401
import export_space_checks  # noqa: F401
import fencing_checks  # noqa: F401
import format_checks  # noqa: F401
import forwarding_checks  # noqa: F401
import full_disk_checks  # noqa: F401
import gateway_checks  # noqa: F401
import grpc_standard_checks  # noqa: F401
import grpcurl_checks  # noqa: F401
import health_checks  # noqa: F401
import inspect_checks  # noqa: F401
import interrupted_checks  # noqa: F401
import into_checks  # noqa: F401
import live_backup_checks  # noqa: F401
import long_key_checks  # noqa: F401
import loss_checks  # noqa: F401
import managed_host_checks  # noqa: F401
import move_checks  # noqa: F401
import move_control_checks  # noqa: F401
import notification_checks  # noqa: F401
import offline_checks  # noqa: F401
import overload_checks  # noqa: F401
import package_checks  # noqa: F401
import placement_checks  # noqa: F401
import redis_application_checks  # noqa: F401
import redis_batching_checks  # noqa: F401
import redis_blocking_checks  # noqa: F401
import redis_checks  # noqa: F401
import redis_delivery_checks  # noqa: F401
import redis_differential_checks  # noqa: F401
import redis_extended_checks  # noqa: F401
import redis_failover_checks  # noqa: F401
import redis_import_checks  # noqa: F401
import redis_lua_library_checks  # noqa: F401
import redis_mode_checks  # noqa: F401
import redis_pipeline_checks  # noqa: F401
import redis_pubsub_checks  # noqa: F401
import redis_script_checks  # noqa: F401
import repair_checks  # noqa: F401
import restore_checks  # noqa: F401
import robustness_checks  # noqa: F401
import runner_checks  # noqa: F401
import runtime_counts  # noqa: F401
import tls_checks  # noqa: F401
import transfer_checks  # noqa: F401
import upgrade_checks  # noqa: F401
import watch_checks  # noqa: F401
import runner
import sample_checks  # noqa: F401
import scan_checks  # noqa: F401
import scheduled_backup_checks  # noqa: F401
import selection

JOBS = 5
# About how long each check takes, on the slowest of its engines; --record writes it.
TABLE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "seconds.json")
UNKNOWN = 15


class Mistake(Exception):
    pass


class Options:
    def __init__(self, arguments):
        self.list = self.quick = self.standard = self.record = False
        self.jobs, self.words, self.within, self.beside, self.excepted = JOBS, [], None, [], []
        arguments = list(arguments)
        while arguments:
            argument = arguments.pop(0)
            if argument in ("--list", "--quick", "--standard", "--record"):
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
        rows = selection.standard(checks.CHECKS) if self.standard else checks.CHECKS
        if self.quick:
            rows = selection.quick(rows)
        rows = [row for row in rows if not any(word in row.name for word in self.excepted)]
        for word in self.words or [""]:
            if not any(word in row.name for row in rows):
                raise Mistake(f"--quick, --standard or --except leaves out every check named *{word}*")
        return [row for row in rows if not self.words or any(word in row.name for word in self.words)]


def table():
    with open(TABLE) as file:
        return json.load(file)


def record(results):
    """Puts the times of what passed into the table, and keeps the others' that are still checks."""
    known, new = table(), {}
    for result in results:
        if result.outcome == "ok":
            name = result.check.function.__name__
            new[name] = max(new.get(name, 1), round(result.seconds))
    names = {check.function.__name__ for check in checks.CHECKS}
    with open(TABLE, "w") as file:
        json.dump({name: new.get(name, known.get(name)) for name in sorted(names & (known.keys() | new.keys()))}, file, indent=1)
        file.write("\n")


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
    known = table()
    runs = runner.Runner(options.jobs, tell, None if options.within is None else options.within * 60)
    start = time.monotonic()
    results = runs.run(chosen, lambda check: known.get(check.function.__name__, UNKNOWN), options.beside)
    took = time.monotonic() - start
    if runs.stopped is not None:
        print(f"accept: stopped after {len(results)} of {len(chosen)} checks", file=sys.stderr)
        return 128 + runs.stopped
    if options.record:
        record(results)
    slowest = sorted(results, key=lambda result: result.seconds, reverse=True)[:10]
    if len(results) > 1:
        together, work = (sum(getattr(result, field) for result in results) for field in ("seconds", "work"))
        left_out = f"; --quick left out {len(checks.CHECKS) - len(chosen)}" if options.quick and not options.words else ""
        print(f"\n{took:.0f} s, {options.jobs} side by side; the checks took {together:.0f} s, CPU {work:.0f} s{left_out}. The slowest:")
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
