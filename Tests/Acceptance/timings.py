"""The recorded time of each check that CI runs. `scripts/accept --record` writes it."""

import json
from collections import namedtuple
from pathlib import Path

Timing = namedtuple("Timing", "seconds cpu")

TABLE = Path(__file__).with_name("seconds.json")
RECORDED = {name: Timing(*row) for name, row in json.loads(TABLE.read_text()).items()}
# Checks without a record count as long, so they start early.
UNKNOWN = Timing(60, 10)


def of(check):
    return RECORDED.get(check.name, UNKNOWN)


def record(results, checks):
    """Stores the times of the results that passed, and drops all rows but those of `checks`."""
    passed = [result for result in results if result.outcome == "ok"]
    rows = RECORDED | {result.check.name: (round(result.seconds), round(result.work, 1)) for result in passed}
    names = sorted(rows.keys() & {check.name for check in checks})
    TABLE.write_text("{\n" + ",\n".join(f" {json.dumps(name)}: {json.dumps(rows[name])}" for name in names) + "\n}\n")
