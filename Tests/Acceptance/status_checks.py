"""`flotilla status`, the default log, and the options that all online commands share."""

import json
import os
import time

from checks import check
from gateway_checks import expect, get
from harness import require, wait_for
from managed_cluster import ManagedCluster, two_groups


@check(["mixed"])
def status_follows_data_backups_and_a_killed_host(engine):
    with ManagedCluster(engine, flags=["--move-timeout", "5m"]).up() as cluster:
        expect(cluster.host.replica(100).flags["--move-timeout"], "300")
        cluster.put_many([(f"{{tag}}{number}", "value") for number in range(25)])
        status = wait_for("health", lambda: cluster.json("status"))
        expect([host["status"] for host in status["hosts"]], ["up"] * 3)
        require(all(host["freeBytes"] > 0 for host in status["hosts"]), status)
        expect([status["data"][name] for name in ("keys", "shards", "groups", "uncountedShards")], [25, 8, 1, 0])
        expect((status["backupSchedule"], status["migratingShards"], status["readyReplicas"]), ("none", [], 6))
        shards = cluster.run("group", "status").decode()
        require(shards.count("Serving") == 1 and "\nempty shards: " in shards, shards)

        target = os.path.join(cluster.path, "backups")
        cluster.run("backup", "schedule", "--every", "1d", "--keep", "2", "--to", target)
        location = wait_for("a backup", lambda: cluster.json("status").get("lastBackup"), 60)["location"]
        text = cluster.run("status").decode()
        require(text.startswith("healthy\n") and "25 keys" in text and location in text, text)
        require(len(text.splitlines()) <= 24, text)
        require(json.loads(get(cluster.host, "/api/hosts")[1])["backup"]["ageSeconds"] < 600, "no age")

        members = cluster.json("group", "member", "list", "--gid", "100", "--node", cluster.host.address)
        expect({member["address"] for member in members}, set(cluster.query()["groups"]["100"]))
        cluster.run("group", "transfer-leader", "--gid", "100", "--to", cluster.hosts[2].address)
        cluster.hosts[2].crash()

        status = json.loads(cluster.cli("status", "-w", "json")[1])
        require("hostDown" in [problem["kind"] for problem in status["problems"]], status)
        down = [host for host in status["hosts"] if host["status"] == "down"]
        expect([[replica["leader"] for replica in host["replicas"]] for host in down], [[False, False]])

        def reports_loss():
            code, out, _ = cluster.cli("status")
            return code == 1 and b"25 keys" in out and b"4 of 6 ready" in out and b"remedy: " in out

        wait_for("the loss in the status", reports_loss, 60)
        cluster.hosts[1].crash()
        start = time.monotonic()
        code, out, _ = cluster.cli("status")
        require(time.monotonic() - start < 8, "the command has waited for a quorum")
        require(code == 69 and out.startswith(b"the controller is unavailable\n") and b"host recover" in out, out)
        require(b"\nHOST " in out and location.encode() in out, out)
        status = json.loads(cluster.cli("status", "-w", "json")[1])
        expect({host["address"]: host["status"] for host in status["hosts"]},
               {host.address: "up" if host.process else "down" for host in cluster.hosts})
        cluster.host.crash()
        code, out, error = cluster.cli("status", "--timeout", "1s")
        require((code, out) == (69, b"") and "no host responds" in error, error)


@check(["rocksdb"])
def default_log_is_short_and_backups_need_only_a_host_address(engine):
    with two_groups(engine, shards=16, secure=True).up() as cluster:
        cluster.run("kv", "put", "city", "Lisbon")
        cluster.run("user", "add", "ann", "--no-password")
        cluster.run("user", "remove", "ann")
        cluster.run("backup", "schedule", "--every", "1d", "--keep", "2", "--to", os.path.join(cluster.path, "daily"))
        wait_for("a backup", lambda: cluster.json("status").get("lastBackup"), 60)
        logs = [host.log_text() for host in cluster.hosts]
        by_hosts = [line for line in "".join(logs).splitlines() if 'user="(node)"' in line]
        require(all("OpenExport" in line for line in by_hosts) and "everySeconds" in "".join(logs), logs)
        require(all(" started: gRPC" in log and "dashboard" in log for log in logs), logs)
        require(any("user remove" in line and "ann" in line for line in "".join(logs).splitlines()), logs)
        require(r'request="{\"json' not in "".join(logs), logs)
        require(sum(len(log.splitlines()) for log in logs) <= 24, "".join(logs))

        def path(name):
            return os.path.join(cluster.path, name)

        cluster.run("backup", "create", "--out", path("backup"))
        expect(cluster.run("snapshot", "get", path("backup"), "city"), b"Lisbon\n")
        report = cluster.run("snapshot", "inspect", path("backup")).decode()
        require(report.count(" serving ") == 1 and "DECIDED" not in report and "empty shards: " in report, report)
        code, _, error = cluster.cli("snapshot", "save", "--out", path("none"))
        require(code == 1 and "--group (groups: 100, 101)" in error, error)
        expect(cluster.cli("snapshot", "save", "--group", "7", "--out", path("none"))[0], 2)
        cluster.run("snapshot", "save", "--group", "0", "--out", path("0"))
        cluster.run("snapshot", "save", "--group", "100", "--endpoints", cluster.host.address, "--out", path("100"))
        cluster.run("snapshot", "save", "--group", "101", "--endpoint", cluster.host.address, "--out", path("101"))
        expect(b"".join(cluster.run("snapshot", "keys", path(name)) for name in ("100", "101")), b"city\n")

        password = path("password")
        with open(password, "w") as file:
            file.write("a long password")
        cluster.run("user", "add", "admin", "--role", "admin", "--no-password")
        cluster.run("user", "add", "bob", "--role", "readonly", "--new-password-file", password)
        cluster.run("auth", "enable")
        for command in ("kv hotkeys", "controller moves", "kv delete --prefix c --yes"):
            code, out, error = cluster.cli(*command.split(), "--user", "bob", "--password-file", password)
            require((code, out) == (1, b"") and all("permission" in line for line in error.splitlines()), error)
