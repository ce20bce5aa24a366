"""A cluster of real processes on loopback, for scripts/accept.

Every process is started here and stopped by its process id; no two checks have the same ports; every loop is
bounded; everything lives in one temporary directory that is removed at the end.
"""

import ctypes
import functools
import json
import os
import random
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time

from freezing import freeze

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
PROGRAM = os.path.join(ROOT, "output", "flotilla")
MIXED = ["rocksdb", "lmdb", "sqlite"]
# Without a check's own TMPDIR: in another environment SwiftPM compiles all manifests anew.
BUILD_ENVIRONMENT = dict(os.environ)


# A directory that all checks of a run have together; the runner makes it.
shared = None
# Flags for every node of the current build; the runner sets them for each check.
node_flags = []


class Failure(Exception):
    pass


class Unsupported(Failure):
    """This machine lacks a tool or a privilege that the check needs."""

    def __str__(self):
        return f"it cannot run here: {self.args[0]}. Use --except WORD to leave it out on purpose"


def require(condition, sentence):
    if not condition:
        raise Failure(sentence)


def build(products):
    """Builds what scripts/build doesn't make. The runner does it once, before the checks that are registered with it: two
    builds at once find SwiftPM's database locked."""
    if products:
        done = subprocess.run([os.path.join(ROOT, "scripts", "lib", "swift-build"), *products], capture_output=True, timeout=3000, env=BUILD_ENVIRONMENT)
        require(done.returncode == 0, f"{', '.join(products)} can't be built: {done.stderr.decode(errors='replace')[-500:]}")
        with open(os.path.join(shared, "built"), "w") as file:
            file.write(done.stdout.decode().strip())


def built(product):
    """The path of a program that the check is registered with."""
    try:
        with open(os.path.join(shared, "built")) as file:
            return os.path.join(file.read(), product)
    except FileNotFoundError:
        raise Failure(f"{product} was not built") from None


def preloaded(directory, source):
    """The environment of a process in which these C functions stand before the system's."""
    library = os.path.join(directory, "preloaded.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-x", "c", "-", "-ldl"], input=source.encode(), check=True)
    return {"LD_PRELOAD": library}


def own_mounts():
    """From here on, what this process mounts is seen by it and its children alone, and goes with them."""
    user, group = os.geteuid(), os.getegid()
    new_mount_namespace, new_user_namespace = 0x20000, 0x10000000
    if ctypes.CDLL(None, use_errno=True).unshare(new_mount_namespace | (new_user_namespace if user else 0)) != 0:
        raise Unsupported(f"a mount namespace needs root or user namespaces ({os.strerror(ctypes.get_errno())})")
    if user:
        for name, text in (("setgroups", "deny"), ("uid_map", f"0 {user} 1"), ("gid_map", f"0 {group} 1")):
            with open(f"/proc/self/{name}", "w") as file:
                file.write(text)
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)


def wait_for(what, probe, seconds=60.0, pause=0.05):
    """Waits until probe() answers something true, and returns that.

    Asks ever more rarely: most probes are a program that starts, and others want the processors too."""
    began = time.monotonic()
    passed, last = 0.0, None
    while passed <= seconds:
        try:
            last = probe()
            if last:
                return last
        except (Failure, ValueError, KeyError, IndexError, FileNotFoundError) as error:
            last = error
        passed = time.monotonic() - began
        # Once more when the time is over: what came about in the last pause counts.
        time.sleep(max(0.0, min(max(pause, min(passed * 0.15, 0.4)), seconds - passed)))
    raise Failure(f"after {seconds:.0f} s still waiting for {what} (last: {str(last)[:200]})")


class Steal:
    """The part of the processors' time that the host of a virtual machine has taken since this was made (proc(5))."""

    def __init__(self):
        self.began = self.ticks()

    @staticmethod
    def ticks():
        with open("/proc/stat") as stat:
            fields = [int(field) for field in stat.readline().split()[1:9]]
        return fields[7], sum(fields)

    def __str__(self):
        stolen, passed = (now - then for now, then in zip(self.ticks(), self.began))
        return f"{100 * stolen / max(1, passed):.0f} %"


def ports_below_the_systems():
    """Below the range from which the system takes ports for outgoing connections: a node that is killed must find its
    port free when it comes back."""
    with open("/proc/sys/net/ipv4/ip_local_port_range") as file:
        lowest = int(file.read().split()[0])
    return (10240, lowest) if lowest > 12000 else (20000, 60000)


def is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


# What this process has given out. The name of a socket says so to other checks, also those of another run: the system
# has it for as long as this process lives, and in the network namespace that has the port.
_given = {}


def reserve(port):
    """False if somebody uses the port, or it was given out before."""
    claim = socket.socket(socket.AF_UNIX)
    try:
        # First: what somebody else has is not even tried.
        claim.bind(f"\0flotilla-accept-{port}")
    except OSError:
        claim.close()
        return False
    if not is_free(port):
        claim.close()
        return False
    _given[port] = claim
    return True


def free_ports(count):
    """Ports that nobody uses, and that were not given out before."""
    found = []
    for _ in range(10000):
        if len(found) == count:
            return found
        port = random.randrange(*ports_below_the_systems())
        # The other half of each thousand is for the port ranges of managed hosts.
        if port % 1000 < 500 and reserve(port):
            found.append(port)
    raise Failure("no free ports")


def free_base(groups=2, each=3):
    """A base port for `flotilla local`: controllers follow it, groups at +100, +200, …"""
    for _ in range(1000):
        base = random.randrange(*ports_below_the_systems()) // 1000 * 1000
        needed = [base + 100 * group + node for group in range(groups + 1) for node in range(each)]
        if base < 10240:
            continue
        found = []
        for port in needed:
            if not reserve(port):
                break
            found.append(port)
        else:
            return base
        for port in found:
            _given.pop(port).close()
    raise Failure("no free ports")


class Node:
    program: str | None = None

    def __init__(self, cluster, gid, number, engine):
        self.cluster, self.gid, self.number, self.engine = cluster, gid, number, engine
        self.process = None
        name = f"controller-{number}" if gid == 0 else f"group-{gid}-{number}"
        self.directory = os.path.join(cluster.path, name)
        self.log = self.directory + ".log"

    @property
    def address(self):
        return self.cluster.addresses[self.gid][self.number]

    def arguments(self, engine=None):
        verb = ["controller", "serve"] if self.gid == 0 else ["group", "serve", "--gid", str(self.gid)]
        arguments = verb + ([] if self.cluster.server else node_flags) + [
            "--id", str(self.number), "--cluster", ",".join(self.cluster.addresses[self.gid]),
            "--db", self.directory, "--engine", engine or self.engine, "--retain", str(self.cluster.retain)]
        if self.gid == 0:
            arguments += ["--shards", str(self.cluster.shards)]
        else:
            arguments += ["--controllers", self.cluster.endpoints, *self.cluster.group_options]
            if self.cluster.resp_ports:
                arguments += ["--resp-port", str(self.resp_port), *self.cluster.resp_options]
        return arguments + self.cluster.node_options

    @property
    def resp_port(self):
        return self.cluster.resp_ports[self.gid][self.number]

    @property
    def pid(self):
        return self.process.pid

    def replica(self, gid):
        """A hand-run node is its own replica, while it runs."""
        return self if self.gid == gid and self.process else None

    def start(self, environment=None):
        require(self.process is None, f"{self.directory} runs already")
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                [self.program or self.cluster.server or PROGRAM] + self.arguments(),
                stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env=dict(os.environ, **(environment or {})))

    def kill(self, how=signal.SIGKILL):
        if self.process is not None:
            self.process.send_signal(how)
            self.process.wait(timeout=60)
            self.process = None

    def signal(self, number):
        if number == signal.SIGSTOP and self.process.poll() is None:
            freeze(self.pid)
        else:
            self.process.send_signal(number)

    def log_text(self):
        with open(self.log, errors="replace") as log:
            return log.read()

    def wait_for_log(self, text):
        """A thread writes the log, so a line can appear after the response to its request."""
        wait_for(f"{text!r} in {self.log}", lambda: text in self.log_text(), 10)


class Cluster:
    def __init__(self, engine="rocksdb", groups=(100, 101), replicas=3, controllers=3, shards=8, retain=10000,
                 resp=False, server=None, secure=False):
        """`server`: another build of the program, for the nodes alone.
        `secure`: nodes require TLS, and `cli` uses the certificate of the user admin."""
        self.server = server
        self.path = tempfile.mkdtemp(prefix="flotilla-accept-")
        self.shards, self.retain = shards, retain
        self.group_options = []
        ports = free_ports(controllers + replicas * len(groups))
        self.addresses = {0: [f"127.0.0.1:{ports.pop()}" for _ in range(controllers)]}
        for gid in groups:
            self.addresses[gid] = [f"127.0.0.1:{ports.pop()}" for _ in range(replicas)]
        self.endpoints = ",".join(self.addresses[0])
        # Where the groups' nodes serve Redis' clients, and what else they are told of them.
        self.resp_options = resp if isinstance(resp, list) else []
        self.resp_ports = {gid: free_ports(replicas) for gid in groups} if resp else {}
        self.nodes = [
            Node(self, gid, number, MIXED[number % 3] if engine == "mixed" else engine)
            for gid in self.addresses for number in range(len(self.addresses[gid]))]
        self.certs = os.path.join(self.path, "certs")
        self.node_options, self.client_environment = [], {}
        if secure:
            self.create_certificates()
            self.node_options = ["--certs-dir", self.certs]
            self.client_environment = {"FLOTILLA_CERTS_DIR": self.certs}

    @functools.cached_property
    def probe(self):
        # Imported late, because it imports this module.
        from probe import Probe
        return Probe(self)

    def create_certificates(self):
        self.run("cert", "create-ca", "--certs-dir", self.certs)
        self.run("cert", "create-node", "127.0.0.1", "localhost", "--certs-dir", self.certs)
        self.client_certificate("admin")

    def client_certificate(self, user):
        """The paths of a user's certificate and key, which are created on first use."""
        stem = os.path.join(self.certs, f"client.{user}")
        if not os.path.exists(stem + ".crt"):
            self.run("cert", "create-client", user, "--certs-dir", self.certs)
        return stem + ".crt", stem + ".key"

    def tls_context(self, user="admin"):
        context = ssl.create_default_context(cafile=os.path.join(self.certs, "ca.crt"))
        context.load_cert_chain(*self.client_certificate(user))
        return context

    def environment(self, overrides=None):
        """For a client process. An empty value unsets a FLOTILLA_* variable."""
        return {**os.environ, "FLOTILLA_ENDPOINTS": self.endpoints, **self.client_environment, **(overrides or {})}

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        # All are told to end before the first is waited for.
        for node in self.nodes:
            if node.process is not None:
                node.process.kill()
        for node in self.nodes:
            try:
                node.kill()
            except Exception:
                pass
        if kind is not None:
            # First: a long report may be cut off, and these tell most.
            print(*self.warnings()[-12:], sep="\n", file=sys.stderr)
            for node in self.nodes:
                tail = "".join(open(node.log, errors="replace").readlines()[-int(os.environ.get("FLOTILLA_LOG_LINES", "8")):]) if os.path.exists(node.log) else ""
                print(f"--- {node.log}\n{tail}", file=sys.stderr)
        subprocess.run(["rm", "-rf", self.path], check=False)

    def warnings(self):
        """Of all nodes, and what is worse, by their time."""
        lines = [line for node in self.nodes if os.path.exists(node.log) for line in node.log_text().split("\n")]
        return sorted(line for line in lines if line.split(" ")[1:2] in (["warning"], ["error"], ["critical"]))

    def group(self, gid):
        return [node for node in self.nodes if node.gid == gid]

    def start(self, environment=None):
        for node in self.nodes:
            if node.process is None:
                node.start(environment)

    def up(self, environment=None, join=True):
        try:
            self.start(environment)
            # All at once: one after the other, the first would get every shard and hand half of them on.
            groups = [f"{gid}={','.join(members)}" for gid, members in self.addresses.items() if gid]
            if join and groups:
                self.run("controller", "join", *groups, timeout=60)
            self.ready()
            wait_for("every replica to know its leader", self.all_know_a_leader)
            if self.resp_ports:
                wait_for("the groups to activate their version", self.has_one_version, 60)
        except BaseException:
            # `with Cluster().up()` has not been entered yet: nobody else would stop what runs.
            self.__exit__(*sys.exc_info())
            raise
        return self

    def ready(self):
        """Every shard is served and nothing is on the move."""
        wait_for("settled shards", lambda: self.settled(), 60)
        wait_for("answers of every shard", lambda: self.cli("kv", "scan", "--limit", "1", "--timeout", "5")[0] == 0, 60)

    def all_know_a_leader(self):
        """A quorum can serve before the last replica has started."""
        running = [node.address for node in self.nodes if node.process and node.process.poll() is None]
        return sum(status.HasField("leader_id") for status in self.probe.statuses(running, brief=True)) == len(running)

    def has_one_version(self):
        """Until then, a new group refuses newer Redis commands with TRYAGAIN."""
        statuses = self.probe.statuses([node.address for node in self.nodes if node.process], brief=True)
        return len({status.versions.active for status in statuses} - {0}) <= 1

    def settled(self):
        config = self.probe.config()
        return not config.moves and all(config.shards)

    def owners(self):
        """The group of each shard."""
        return list(wait_for("the shard map", self.probe.config).shards)

    def cli(self, *arguments, stdin=None, timeout=60, env=None):
        done = subprocess.run(
            [PROGRAM, *arguments], input=stdin, capture_output=True, timeout=timeout,
            env=self.environment(env))
        return done.returncode, done.stdout, done.stderr.decode(errors="replace")

    def run(self, *arguments, stdin=None, timeout=60, env=None):
        code, out, err = self.cli(*arguments, stdin=stdin, timeout=timeout, env=env)
        require(code == 0, f"flotilla {' '.join(arguments)}: exit {code}: {err.strip()[:300]}")
        return out

    def json(self, *arguments, timeout=60):
        return json.loads(self.run(*arguments, "-w", "json", timeout=timeout))

    def query(self):
        return self.json("controller", "query")

    def status(self, gid=None, exact=False):
        arguments = ["group", "status"] + (["--gid", str(gid)] if gid else []) + (["--exact"] if exact else [])
        return self.json(*arguments, timeout=120)

    def leader(self, gid):
        def probe():
            nodes = {replica.address: node for node in self.nodes if (replica := node.replica(gid))}
            return nodes.get(self.probe.leader(nodes))
        return wait_for(f"a leader of group {gid}", probe)

    def put_many(self, pairs):
        lines = "".join(f"put {key} {value}\n" for key, value in pairs).encode()
        code, out, err = self.cli("kv", "batch", stdin=lines, timeout=120)
        others = [f"line {number}: {line}" for number, line in enumerate(out.decode().split("\n"), 1) if line != "OK"][:-1]
        require(code == 0 and not others and out.count(b"\n") == len(pairs),
                f"kv batch: exit {code}: {err.strip()[:300]}; {len(others)} of {len(pairs)} puts failed: {others[:4]}")

    def get(self, key):
        code, out, err = self.cli("kv", "get", key)
        require(code in (0, 2), f"get {key}: exit {code}: {err.strip()}")
        return None if code == 2 else out[:-1].decode()

    def contents(self):
        pairs = self.json("kv", "scan", "--limit", "1000000", timeout=120)
        return {pair["key"]: pair["value"] for pair in pairs}

    def move(self, shard, gid):
        self.run("controller", "move", str(shard), str(gid))

    def backup(self, out):
        self.run("backup", "create", "--controllers", self.endpoints, "--out", out)
        return out

    def wait_settled(self, seconds=60):
        wait_for("moves to end", self.settled, seconds)

    def hashes(self, gid):
        """For each node that answers: shard -> content hash."""
        return [
            {shard["shardId"]: shard["contentHash"] for shard in node["shards"]}
            for node in self.status(gid, exact=True) if node["role"] != "Offline"]

    def wait_replicas_agree(self, gid, count=3):
        def probe():
            found = self.hashes(gid)
            return len(found) == count and all(one == found[0] for one in found)
        wait_for(f"replicas of group {gid} to agree", probe, 60, 0.2)


class Writers:
    """Callers that append numbered items to a key each, one after another, until told to stop.

    `rest`: seconds between them. What a key has is written anew with each item, which in minutes becomes much."""

    def __init__(self, cluster, count=16, rest=0.0):
        self.cluster, self.count, self.rest = cluster, count, rest
        self.processes = []

    def __enter__(self):
        for number in range(self.count):
            process = subprocess.Popen(
                [PROGRAM, "kv", "batch", "--in-order", "--timeout", "60"], stdin=subprocess.PIPE,
                stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                env=self.cluster.environment())
            self.processes.append(process)
        import threading
        self.stopping = threading.Event()
        self.acknowledged = [0] * self.count
        self.failed = [None] * self.count
        self.threads = [threading.Thread(target=self.work, args=(n,), daemon=True) for n in range(self.count)]
        for thread in self.threads:
            thread.start()
        return self

    def work(self, number):
        process = self.processes[number]
        for item in range(100000):
            if self.stopping.is_set():
                break
            process.stdin.write(f"append writer{number} {item};\n".encode())
            process.stdin.flush()
            answer = process.stdout.readline().decode().strip()
            if not answer.isdigit():
                self.failed[number] = answer or "(no answer)"
                break
            self.acknowledged[number] = item + 1
            if self.rest:
                self.stopping.wait(self.rest)
        process.stdin.close()

    def total(self):
        return sum(self.acknowledged)

    def __exit__(self, kind, value, trace):
        self.stopping.set()
        for thread in self.threads:
            thread.join(timeout=90)
        for process in self.processes:
            try:
                process.wait(timeout=60)
            except subprocess.TimeoutExpired:
                process.kill()

    def verify(self):
        """Every acknowledged item is there, in order, none twice."""
        require(not any(self.failed), f"a write failed: {[f for f in self.failed if f][:3]}")
        values = {pair["key"]: pair["value"] for pair in self.cluster.json("kv", "scan", "--prefix", "writer")}
        for number in range(self.count):
            value = values.get(f"writer{number}", "")
            expected = "".join(f"{item};" for item in range(self.acknowledged[number]))
            require(
                value == expected,
                f"writer{number}: {self.acknowledged[number]} items acknowledged, value has {value.count(';')}: "
                f"…{value[-60:]!r}")
