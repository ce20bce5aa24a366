"""`--redis-db`, `kv delete --prefix`, and input files as editors save them."""

import json
import os
import shlex
import subprocess

from browser_checks import Page
from checks import check
from dashboard_checks import HostDashboard
from config_checks import check_config
from harness import PROGRAM, require
from managed_cluster import one_host
from redis_checks import Line
from redis_differential_checks import standalone_redis


def expect(cluster, command, output=None, code=0, note="", notes=1, stdin=b""):
    """Requires the exit code, the output if given, and `notes` occurrences of `note` on standard error."""
    result = cluster.cli(*shlex.split(command), stdin=stdin)
    has_notes = not note or result[2].count(note) == notes
    require(result[0] == code and output in (None, result[1].decode()) and has_notes, f"{command}: {result}")


def delete_on_terminal(cluster, reply, *flags):
    """Returns the exit code and the prompt."""
    ours, theirs = os.openpty()
    try:
        os.write(ours, reply)
        done = subprocess.run([PROGRAM, "kv", "delete", *flags], stdin=theirs, stderr=theirs, stdout=subprocess.DEVNULL,
                              env=cluster.environment(), timeout=60, check=False)
        shown = b""
        while b"[y/N]" not in shown and done.returncode in (0, 1):
            shown += os.read(ours, 4096)
        return done.returncode, shown.decode()
    finally:
        os.close(ours)
        os.close(theirs)


@check(["lmdb"])
def redis_db_flag_is_refused_in_a_mode_without_databases(engine):
    with one_host(engine, mode="proxy").up() as cluster:
        expect(cluster, "kv put city Lisbon", "OK\n")
        exported = cluster.run("kv", "export")
        for command in (
            "kv get city", "kv put city Porto", "kv delete --prefix c --yes", "kv import -", "backup restore",
            "kv import --from redis://127.0.0.1:1",
        ):
            words = command.split()
            flagged = " ".join([*words[:2], "--redis-db", "0", *words[2:]])
            expect(cluster, flagged, "", code=1, note="omit --redis-db", stdin=exported)
        expect(cluster, "kv scan", "city\tLisbon\n")


@check(["lmdb"])
def redis_db_flag_reaches_the_keys_of_redis_clients(engine):
    with one_host(engine).up() as cluster, Line(cluster.host.resp_port) as line:
        line.pipeline(("SET", "city", "Lisbon"), ("HSET", "user:1", "name", "Ann"))
        for command in ("get city", "ttl city", "del city", "cas city Lisbon x"):
            expect(cluster, f"kv {command}", "", code=2, note="add --redis-db 0")
        expect(cluster, "kv scan --prefix user:", "", note="add --redis-db 0")
        expect(cluster, "kv get absent", "", code=2, note="--redis-db", notes=0)
        expect(cluster, "kv get city --redis-db 0", "Lisbon\n")
        expect(cluster, "kv put city Porto --redis-db 1")
        expect(cluster, "kv scan --redis-db 0", "city\tLisbon\nuser:1\t(hash)\n")
        expect(cluster, "kv batch --redis-db 1", "Porto\n", stdin=b"get city\n")
        expect(cluster, "kv txn --redis-db 1", "OK\ncity Porto\ncopy Porto\n", stdin=b"copy city copy\nlist c\n")
        watch = [PROGRAM, "kv", "watch", "city", "--initial", "--redis-db", "0"]
        with subprocess.Popen(watch, env=cluster.environment(), stdout=subprocess.PIPE, stderr=subprocess.PIPE) as run:
            event = run.stdout.readline()
            run.kill()
        require(event == b"put\tcity\tLisbon\n", event)

        exported = cluster.run("kv", "export", "--redis-db", "0")
        expect(cluster, "kv import - --redis-db 2", note="warning", notes=0, stdin=exported)
        expect(cluster, "kv import - --dry-run", note="add --redis-db 0", notes=2, stdin=exported)
        expect(cluster, "kv import -", "imported 2 records\n", note="add --redis-db 0", notes=2, stdin=exported)
        with standalone_redis(cluster.path) as port, Line(port) as source:
            source.ask("SET", "moved", "1")
            expect(cluster, f"kv import --from redis://127.0.0.1:{port}", note="add --redis-db all", notes=2)
            expect(cluster, f"kv import --from redis://127.0.0.1:{port} --redis-db 2 --verify", note="see", notes=0)
        replies = line.pipeline(("SELECT", 2), ("HGET", "user:1", "name"), ("GET", "moved"), ("SELECT", 0))
        require(replies[1:3] == [b"$Ann", b"$1"], replies)

        backup = f"{cluster.path}/backup"
        cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", backup)
        expect(cluster, f"snapshot get {backup} city --redis-db 1", "Porto\n")
        expect(cluster, f"snapshot keys {backup} --redis-db 1 --pattern c?p*", "copy\n")
        expect(cluster, f"snapshot scan {backup} --redis-db 0 --start d", "user:1\t(hash)\tname\tAnn\n")
        for command in ("dump --format CSV", "usage"):
            output = cluster.run("snapshot", *command.split(), backup, "--redis-db", "0")
            require(b"user:" in output and b"{db" not in output, output)
        restore = f"snapshot restore --from {backup} --into {cluster.endpoints} --prefix old:"
        expect(cluster, restore, note="add --redis-db", notes=2)
        require(line.ask("GET", "old:city") == b"$-1", "the released form has changed its keys")
        expect(cluster, f"{restore} --redis-db 0 --only-prefix ci", note="warning", notes=0)
        require(line.ask("KEYS", "old:*") == ("*", b"$old:city"), "the restored key is not in its database")


@check(["lmdb"])
def delete_by_prefix_counts_and_asks_first(engine):
    with one_host(engine, secure=True).up() as cluster, Line(cluster.host.resp_port, tls=cluster.tls_context()) as line:
        # The long names take several pieces of the scan.
        records = [{"key": key, "value": "x"} for key in ["tmq", *(f"tmp:{number:0500}" for number in range(5000))]]
        cluster.run("kv", "import", "-", stdin=json.dumps(records).encode("utf-8-sig"))
        line.pipeline(("HSET", "tmp:h", "f", "v"), ("RPUSH", "tmp:l", "x"), ("SET", "kept", "1"))
        expect(cluster, "kv delete --prefix tmp:", "", code=64, note="5000 keys")
        expect(cluster, "kv delete --prefix '' --yes", "", code=64, note="every key")
        code, prompt = delete_on_terminal(cluster, b"\n", "--prefix", "")
        require(code == 1 and "everything in the cluster (5004 keys)" in prompt, prompt)
        expect(cluster, "kv del --prefix tmp: --yes", "deleted 5000 keys\n")
        expect(cluster, "kv del --prefix tmp: --yes", "deleted 0 keys\n", code=2, note="add --redis-db 0")
        code, prompt = delete_on_terminal(cluster, b"y\n", "--prefix", "tmp:", "--redis-db", "0")
        require(code == 0 and "2 keys" in prompt, prompt)
        expect(cluster, "kv scan --keys-only", "tmq\n{db0}kept\n")

        line.ask("SET", "tmp:s", "1")
        for command in ("role add cache --redis-db 0 --read-write tmp:", "user add ann --no-password",
                        "user grant ann cache", "user add admin --role admin --no-password", "auth enable"):
            expect(cluster, command)
        cluster.client_certificate("ann")
        expect(cluster, "kv del --prefix k --redis-db 0 --yes --user ann", "", code=1)
        expect(cluster, "kv del --prefix tmp: --redis-db 0 --yes --user ann", "deleted 1 key\n")


@check(["mixed"])
def configuration_values_ignore_letter_case(_):
    text = "engine: LMDB\r\nlog-level: Warning\r\nlog-format: JSON\r\nresp-flush: TRUE\r\n"
    for encoding in ("utf-8-sig", "utf-16"):
        code, output = check_config(text.encode(encoding), command=("start",))
        require(code == 0, output)


@check(["lmdb"], slow="it runs in a browser")
def dashboard_selects_a_redis_database(engine):
    with one_host(engine, shards=4).up() as cluster, Line(cluster.host.resp_port) as line:
        line.pipeline(("SET", "city", "Lisbon"), ("SELECT", 1), ("SET", "city", "Porto"))
        with HostDashboard(cluster.host) as dashboard, Page(dashboard) as page:
            dashboard.wait("the map", lambda state: len(state["shards"]) == 4)
            page.open("keys")
            page.checks.fill_in(page.browser, "#key", "city")
            page.browser.press("Enter")
            page.has("#found", "choose a Redis database")
            for value in ("Lisbon", "Porto"):
                page.browser.evaluate("document.querySelector('#database').focus()")
                page.browser.press("ArrowDown")
                page.checks.fill_in(page.browser, "#key", "city")
                page.browser.press("Enter")
                page.has("pre.value", value)
                page.checks.fill_in(page.browser, "#prefix", "ci")
                page.browser.press("Enter")
                page.has(".pairs", value)
                require("{db" not in page.checks.text(page.browser, ".pairs"), "the key has its stored prefix")
