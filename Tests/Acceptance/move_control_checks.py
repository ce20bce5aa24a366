"""The operator's commands for running migrations: priority and progress."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

from checks import check
from harness import Cluster, require, wait_for


@check(["rocksdb"])
def move_wait_reports_progress_and_priority_survives_failover(engine):
    with Cluster(engine, replicas=1, shards=1) as cluster, ThreadPoolExecutor() as pool:
        cluster.group_options += ["--move-rate", "1"]
        cluster.up()
        last = cluster.json("bench", "move", "--size=3", "--moves=1", "--writers=0", "--readers=0", "--pause=0.1")
        target = last["moves"][0]["from"]

        def start_waiting():
            waiting = pool.submit(cluster.cli, "controller", "move", "0", str(target), "--wait", "-w", "json")
            wait_for("the migration", lambda: cluster.query()["moves"])
            return waiting

        waiting = start_waiting()
        cluster.run("controller", "move-priority", "high")
        code, out, err = waiting.result()
        require(code == 0 and json.loads(out)["shards"] == [target] and not json.loads(out)["moves"], f"{out} {err}")
        require(re.search(r"transferring: .* \(\d+%\), .*/s, \d+ s left", err), f"no progress in: {err}")

        target = last["moves"][0]["to"]
        cluster.group(target)[0].kill()
        waiting = start_waiting()
        leader = next(row["id"] for row in cluster.json("controller", "status") if row["role"] == "Leader")
        cluster.group(0)[leader].kill()
        require(cluster.json("controller", "moves")["priority"] == "high", "the new leader lacks the priority")
        cluster.run("controller", "move", "0", "--abort")
        code, out, err = waiting.result()
        require(code == 1 and not out and "was aborted" in err, f"exit {code}: {err}")
        require(f"no leader of group {target} responds" in err, f"the dead group is not named: {err}")
        for arguments in (["move-priority", "urgent"], ["move", "0", "--abort", "--wait"]):
            require(cluster.cli("controller", *arguments)[0] == 64, f"{arguments} is accepted")
