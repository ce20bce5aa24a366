"""The Python package in clients/python."""

import contextlib
import importlib
import logging
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

from auth_cluster import PASSWORD, SecureHosts
from checks import check
from docs_checks import code_blocks
from freezing import freeze
from harness import PROGRAM, ROOT, Unsupported, built, require, wait_for
from managed_cluster import ManagedCluster, one_host
from redis_checks import Line
from watch_checks import Background

PACKAGE = f"{ROOT}/clients/python"


def package():
    """Imported late, so that its fork handlers stay out of other checks. It must coexist with rpc.py's messages."""
    sys.path.append(PACKAGE)
    return importlib.import_module("flotilla_client")


def run(*command, **options):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=180, **options)
    require(done.returncode == 0, f"{command[:4]}: exit {done.returncode}: {done.stdout[-2000:]}")


def install(directory, origin):
    """Installs the package from a wheel or a git URL, and returns where it is."""
    source, target = f"{directory}/repository/clients/python", f"{directory}/installed"
    shutil.copytree(PACKAGE, source, ignore=shutil.ignore_patterns("build", "*.egg-info", "__pycache__"))
    pip, offline = [sys.executable, "-m", "pip"], ["--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir"]
    if origin == "wheel":
        run(*pip, "wheel", *offline, "--wheel-dir", directory, source)
        requirement = next(Path(directory).glob("*.whl"))
    else:
        for words in (["init"], ["add", "."], ["commit", "--no-gpg-sign", "-m", "Add the package"]):
            run("git", "-c", "user.name=Test", "-c", "user.email=test@localhost", *words, cwd=f"{directory}/repository")
        requirement = f"git+file://{directory}/repository#subdirectory=clients/python"
    run(*pip, "install", *offline, "--target", target, requirement)
    require(Path(target, "flotilla_client/py.typed").exists(), "py.typed is not installed")
    return target


@check(["wheel-debian", "git-pypi"])
def python_package_installs_and_works_with_tls_and_forks(variant):
    origin, grpcio = variant.split("-")
    libraries = [f"{ROOT}/.build-grpcio"] if grpcio == "pypi" else []
    if not all(map(os.path.isdir, libraries)):
        raise Unsupported("a current grpcio is missing; run scripts/bootstrap --test")
    with SecureHosts("rocksdb", shards=4).up() as cluster:
        cluster.add_user("ann", "--read-write", "ann/", password=PASSWORD)
        cluster.client_certificate("ann")
        cluster.enable()
        environment = dict(os.environ, PYTHONPATH=":".join([install(cluster.path, origin), *libraries]))
        program = shutil.copy(Path(__file__).with_name("python_scenarios.py"), cluster.path)
        run(sys.executable, program, cluster.endpoints, cluster.certs, "ann/", PASSWORD, env=environment)


@check(["rocksdb"])
def python_clients_spread_close_their_sessions_and_guard_with_events(engine):
    with one_host(engine, shards=4).up() as cluster, Line(cluster.host.resp_port) as line:
        flotilla = package()
        firsts = {flotilla.Client("a:1,b:1,c:1")._requests.host() for _ in range(100)}
        require(len(firsts) == 3, f"all clients start at {firsts}")

        def open_sessions():
            return {row["client"] for row in cluster.json("kv", "sessions") if not row["closed"]}

        for number in range(20):
            with flotilla.Client(cluster.endpoints, timeout=30) as client:
                client.put(f"a{number}", "1")
                client.transact([flotilla.Step.add(f"b{number}", 1)])
        require(open_sessions() == set(), "closed clients have left sessions open")

        with flotilla.Client(cluster.endpoints, timeout=30) as client, client.watch("{db0}k") as watch:
            line.pipeline(*(("SET", "k", number) for number in range(3)))
            require(open_sessions() == {""}, "the host's own session is counted for an address")
            events = next(update.events for update in watch if update.events)
            guards = [flotilla.Guard.version(event.key, event.version) for event in events]
            passed = [bool(client.transact([flotilla.Step.get("{db0}k")], [guard])) for guard in guards]
            require(passed == [False, False, True], f"the guards of {events} gave {passed}")


def leader_first(cluster):
    leader = cluster.leader(100)
    return leader, [host.address for host in sorted(cluster.hosts, key=lambda host: host is not leader)]


def client_in_order(hosts):
    with mock.patch.object(package()._requests._random, "sample", lambda items, _: list(items)):
        return package().Client(hosts, timeout=30)


@check(["mixed"], waits=True)
def python_calls_and_watches_leave_a_silent_host_and_write_once(engine):
    with ManagedCluster(engine, shards=2).up() as cluster:
        silent, hosts = leader_first(cluster)
        flotilla = package()
        with ThreadPoolExecutor(4) as pool, client_in_order(hosts) as client, client_in_order(hosts) as observer:
            watch, sums, seen, stop = observer.watch("sum"), [], [], threading.Event()

            def add():
                while not stop.wait(0.02):
                    sums.extend(client.transact([flotilla.Step.add("sum", 1)]).results)

            pool.submit(lambda: [seen.extend(int(event.value) for event in update.events) for update in watch])
            writers = [pool.submit(add) for _ in range(3)]
            wait_for("events", lambda: len(seen) > 10)
            freeze(silent.pid, *silent.children())
            before = len(sums)
            wait_for("writes and events through another host", lambda: seen[-1] > before + 10, 20)
            stop.set()
            for writer in writers:
                writer.result()
            expected = list(range(1, len(sums) + 1))
            require(sorted(sums) == expected and cluster.get("sum") == str(len(sums)), f"the sums are {sorted(sums)}")
            wait_for("every event, once", lambda: seen == expected, 15)


@check(["mixed"], builds=["lock-holder"], waits=True)
def python_swift_and_cli_holders_exclude_each_other_through_a_killed_host(engine):
    with ManagedCluster(engine, shards=2).up() as cluster, contextlib.ExitStack() as stack:
        victim, hosts = leader_first(cluster)
        log = stack.enter_context(open(f"{cluster.path}/turns", "a", buffering=1))
        pool = stack.enter_context(ThreadPoolExecutor(1))
        client = stack.enter_context(client_in_order(hosts))

        def turns():
            return [line.split() for line in Path(log.name).read_text().splitlines()]

        def all_take_turns():
            start = len(turns())
            wait_for("a turn of each holder", lambda: len({who for who, *_ in turns()[start:]}) == 3)

        @contextlib.contextmanager
        def turn():
            with client.lock("job", ttl=8) as lock:
                log.write(f"python {lock.fencing_token} enter\n")
                yield
                log.write(f"python {lock.fencing_token} leave\n")

        def contend():
            for _ in range(1000):
                with turn():
                    time.sleep(0.05)
                time.sleep(0.1)

        script = 'echo "cli $FLOTILLA_FENCING_TOKEN enter"; sleep .05; echo "cli $FLOTILLA_FENCING_TOKEN leave"'
        loop = 'for _ in $(seq 1000); do "$0" lock job -- sh -c "$1"; sleep .1; done'
        for command in ([built("lock-holder"), ",".join(hosts), "job"], ["sh", "-c", loop, PROGRAM, script]):
            holder = subprocess.Popen(
                command, stdout=log, stderr=subprocess.DEVNULL, env=cluster.environment(), process_group=0)
            stack.callback(holder.wait)
            stack.callback(os.killpg, holder.pid, signal.SIGKILL)
        pool.submit(contend)
        all_take_turns()
        with turn():
            victim.crash()
            # Longer than the TTL, so only renewals through another host keep the others out.
            time.sleep(8.5)
        all_take_turns()
        lines = turns()
        for enter, leave in zip(lines[::2], lines[1::2]):
            require(enter[2] == "enter" and leave == [*enter[:2], "leave"], f"{enter} overlaps {leave}")
        tokens = [int(token) for _, token, _ in lines[::2]]
        require(tokens == sorted(set(tokens)), f"the tokens do not rise: {tokens}")


@check(["rocksdb"], waits=True)
def docs_python_guide_and_service_discovery_run(engine):
    with one_host(engine).up() as cluster, package().Client(cluster.endpoints, timeout=30) as client:
        def program(page):
            return code_blocks(page, "python").replace("localhost:50051", cluster.endpoints)

        names = {}
        exec(program("clients/python/README.md"), names)
        require(names["balances"] == {b"{ann}cash": -5, b"{ann}spent": 5}, names["balances"])
        require(cluster.get("{report}state") == "done" and cluster.get("visits") == "1", cluster.contents())

        discovery = program("docs/guides/watch.md")
        with Background(cluster, "-c", discovery, program=sys.executable, env={"PYTHONPATH": PACKAGE}) as consumer:
            def expect(*instances):
                wait_for(instances, lambda: consumer.lines()[-1] == str(list(instances)))

            expect("10.0.0.1:80")
            with client.register("services/web/2", "10.0.0.2:80", ttl=1):
                expect("10.0.0.1:80", "10.0.0.2:80")
                logging.getLogger("flotilla_client").setLevel(logging.ERROR)
                cluster.host.crash()
                # The registration expires during the outage.
                time.sleep(1.5)
                cluster.start()
                client.put("services/web/3", "10.0.0.3:80")
                expect("10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80")
            require(client.get("services/web/2") is None, "a closed registration left its key")
            expect("10.0.0.1:80", "10.0.0.3:80")
