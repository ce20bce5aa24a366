"""Redis' clients on the cluster: each answer compared with that of a real redis-server, and what they may take of a node."""

import contextlib
import json
import os
import re
import resource
import shutil
import socket
import subprocess
import threading
import time
import urllib.request

from abort_checks import all_at
from checks import check
from dashboard_checks import Dashboard
from engine_checks import OTHER
from harness import ROOT, Cluster, free_ports, require, wait_for
from managed_cluster import ManagedCluster, one_host, two_groups
from placement_checks import shard_of
from redis_versions import ADDED_COMMANDS, ARITIES, as_redis_7
from restore_checks import back_up, restore, stop as stop_nodes


class Line:
    """A connection that says what it got, to the byte."""

    def __init__(self, port, timeout=10, tls=None, host="127.0.0.1"):
        self.socket = socket.create_connection((host, port), timeout=timeout)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
        self.file = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    @staticmethod
    def encode(words):
        words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
        return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)

    def send(self, *words):
        self.socket.sendall(self.encode(words))

    def pipeline(self, *commands):
        """Sends all commands in one write, and returns their replies."""
        self.socket.sendall(b"".join(map(self.encode, commands)))
        return [self.answer() for _ in commands]

    def ask(self, *words):
        self.send(*words)
        return self.answer()

    def answer(self):
        """Aggregates as tuples that begin with their kind; everything else as it came."""
        line = self.file.readline()
        if not line:
            return b"(closed)"
        kind, rest = line[:1], line[1:-2]
        if kind in b"$=" and rest != b"-1":
            return kind + self.file.read(int(rest) + 2)[:-2]
        if kind in b"*%~>" and rest != b"-1":
            count = int(rest) * (2 if kind == b"%" else 1)
            return (kind.decode(),) + tuple(self.answer() for _ in range(count))
        return line[:-2]


# Each line is said to both, and both must answer the same. {x} keeps keys in one slot.
DIALOGUE = "".join(
    f"SET e v {before}\n{command} e {time_} {option}\nPERSIST e\n"
    for command, time_ in (("PEXPIRE", 5_000_000), ("EXPIREAT", 4_000_000_000), ("PEXPIREAT", 4_000_000_000_000))
    for option in ("", "NX", "XX", "GT", "LT") for before in ("", "EX 1000", "EXAT 5000000000")
) + """GETEX e PX 5000000
PERSIST e
GETEX e EXAT 4000000000
PEXPIRETIME e
GETEX e PXAT 4000000000123
PEXPIRETIME e
CLUSTER GETKEYSINSLOT 15363 10
DEL e
ASKING
PING
PING hello
ECHO hello
SET k v
GET k
get k
GET absent
SET k w NX
SET k w XX
SET k x GET
SET absent x XX GET
SET k y NX GET
SET k v XX NX
SET k v EX
SET k v EX 0
SET k v EX -1
SET k v EX abc
SET k v EX 9223372036854775807
SET k v PX 100000 KEEPTTL
SET k v WHAT
SET k
SET k v XX XX
SET k v EX 10 EX 20
SET k v EX 10 PX 20
SET k v KEEPTTL KEEPTTL
SET k v PXAT 9223372036854775807
PEXPIRETIME k
EXPIRETIME k
SET k v EXAT 9223372036854775807
SET k v
PEXPIREAT k 9223372036854775807
PEXPIRETIME k
EXPIREAT k 9223372036854775807
GETEX k PERSIST PERSIST
GETEX k EX 10 EX 20
GETEX k EX 10 PERSIST
GETEX k KEEPTTL
GETEX absent EX 0
GETEX absent EX abc
GETEX k EX 0
SET k v EX 0 EX 10
SET k v EX 0 WHAT
SET k v EX abc
SET k v KEEPTTL EX 10
PERSIST k
PERSIST k
WATCH k
GETEX k PERSIST
MULTI
GET k
EXEC
SETNX k z
SETNX new z
SETEX k 100 v
TTL k
SETEX k 0 v
SETEX k x v
PSETEX k 100000 v
PSETEX k -5 v
PERSIST k
PERSIST k
PERSIST absent
TTL k
TTL absent
PTTL absent
EXPIRE k 100
EXPIRE k 200 NX
EXPIRE k 50 GT
EXPIRE k 50 LT
EXPIRE k 500 XX
EXPIRE k 500 NX XX
EXPIRE k 500 GT LT
EXPIRE k 500 WHAT
EXPIRE k abc WHAT
EXPIRE k abc NX XX
EXPIRE k abc
EXPIRE k 9223372036854775807
EXPIRE absent 100
TTL k
PERSIST k
EXPIRE k 100 GT
EXPIRE k 100 LT
EXPIREAT k 99999999999
EXPIRETIME k
PEXPIREAT k 99999999999123
PEXPIRETIME k
EXPIRETIME absent
EXPIRE k -1
GET k
SET k v EXAT 1
GET k
GETSET k one
GETSET k two
GETDEL k
GETDEL k
SET k v
GETEX k EX 100
TTL k
GETEX k PERSIST
TTL k
GETEX k
GETEX k WHAT
APPEND k +more
APPEND fresh x
STRLEN k
STRLEN absent
GETRANGE k 0 -1
GETRANGE k 1 3
GETRANGE k -3 -1
GETRANGE k -1 -3
GETRANGE k 5 1
GETRANGE k 0 1000
GETRANGE k -1000 1
GETRANGE absent 0 -1
GETRANGE k a b
SUBSTR k 0 1
SETRANGE k 2 XY
SETRANGE k 12 far
GET k
SETRANGE absent2 0 ''
EXISTS absent2
SETRANGE k -1 x
SETRANGE k 99999999999 x
SET n 10
INCR n
DECR n
INCRBY n 5
DECRBY n 7
INCRBY n abc
INCRBY n 9223372036854775807
DECRBY n -9223372036854775808
SET n 9223372036854775807
INCR n
SET n 01
INCR n
SET n ' 1'
INCR n
INCR counter
SET f 10.50
INCRBYFLOAT f 0.25
INCRBYFLOAT f -5
INCRBYFLOAT f 5.0e2
INCRBYFLOAT f +.25
INCRBYFLOAT f abc
INCRBYFLOAT f 1x
INCRBYFLOAT f ' 1'
INCRBYFLOAT f ''
INCRBYFLOAT f inf
INCRBYFLOAT f nan
INCRBYFLOAT f
EXPIRE f 100
INCRBYFLOAT f -505.5
TTL f
SET f x
INCRBYFLOAT f 1
DEL f
INCRBYFLOAT f 3.0
DEL f
MSET {x}a 1 {x}b 2
MSET {x}a 1 {x}b
MGET {x}a {x}b {x}c
MSETNX {x}a 1 {x}d 2
EXISTS {x}d
MSETNX {x}d 1 {x}e 2
EXISTS {x}a {x}a {x}zz
TOUCH {x}a {x}zz
DEL {x}a {x}zz
UNLINK {x}b {x}b
RENAME {x}d {x}f
RENAME {x}d {x}f
RENAMENX {x}f {x}e
RENAMENX {x}f {x}g
COPY {x}g {x}h
COPY {x}g {x}h
COPY {x}g {x}h REPLACE
COPY {x}zz {x}h
COPY {x}g {x}g
TYPE {x}g
TYPE {x}zz
SET n 12345
OBJECT ENCODING n
SET n short
OBJECT ENCODING n
SET n 0123456789012345678901234567890123456789012345
OBJECT ENCODING n
OBJECT ENCODING absent
MULTI
MULTI
SET {x}m 1
INCR {x}m
INCRBY {x}m x
GET {x}m
EXEC
EXEC
DISCARD
MULTI
SET {x}m
GET {x}m
EXEC
MULTI
SET {x}m 5
DISCARD
GET {x}m
WATCH {x}m
MULTI
INCR {x}m
EXEC
SET {x}m 5
WATCH {x}m
SET {x}m 5
MULTI
INCR {x}m
EXEC
WATCH {x}m
EXPIRE {x}m 100
MULTI
INCR {x}m
EXEC
WATCH {x}m {x}none
SETRANGE {x}m 0 ''
MULTI
INCR {x}m
EXEC
UNWATCH
MULTI
SET {y}a 1
MSETNX {y}b 2 {y}a 2
MGET {y}a {y}b
MSETNX {y}b 3 {y}c 3 {y}b 4
CONFIG GET maxmemory
WAIT 0 0
MGET {y}b {y}c
DEL {y}a {y}b {y}c
EXEC
MULTI
SLOWLOG RESET
CONFIG GET maxmemory
EXEC
WATCH {x}m
INCR {x}m
MULTI
TIME
EXEC
MULTI
CLIENT FOO
SET k v
EXEC
MULTI
OBJECT ENCODING
EXEC
MULTI
MGET a b
EXEC
MULTI
EXPIRE k abc
SET k v EX 0
CLIENT GETNAME
PING
GET k
EXEC
MULTI
SET {x}m 6
EXEC now
GET {x}m
EXEC now
NOSUCHCOMMAND a b
GET
GET a b
SELECT 0
SELECT abc
SELECT 1
PING a b
READONLY
READWRITE
AUTH x
AUTH default x
AUTH nobody x
AUTH a b c
HELLO abc
HELLO 9
HELLO 3 WHAT
HELLO 3 AUTH x
HELLO 3 SETNAME
HELLO 2 SETNAME 'a b'
CLIENT
CLIENT FOO
CLIENT SETNAME
CLIENT SETNAME me
CLIENT GETNAME
CLIENT GETNAME x
CLIENT SETNAME 'a b'
CLIENT SETNAME ''
CLIENT GETNAME
CLIENT REPLY
CLIENT REPLY WHAT
CLIENT NO-EVICT maybe
CLIENT NO-EVICT on
CLIENT LIST TYPE nothing
CLIENT LIST TYPE pubsub
CLIENT LIST TYPE
CLIENT LIST ID abc
CLIENT LIST WHAT
CLIENT KILL
CLIENT KILL 1.2.3.4:5
CLIENT KILL ID 0
CLIENT KILL ID abc
CLIENT KILL ID 9999999
CLIENT KILL ID
CLIENT KILL TYPE nothing
CLIENT KILL TYPE pubsub
CLIENT KILL USER nobody
CLIENT KILL LADDR 1.2.3.4:5
CLIENT KILL ADDR 1.2.3.4:5 SKIPME maybe
CLIENT KILL ADDR 1.2.3.4:5 WHAT x
CONFIG
CONFIG FOO
CONFIG GET
CONFIG GET maxmemory
CONFIG GET nosuchsetting
CONFIG SET
OBJECT
OBJECT FOO k
OBJECT ENCODING
OBJECT ENCODING a b
COMMAND FOO
COMMAND COUNT x
COMMAND INFO nosuch
COMMAND LIST FILTERBY
COMMAND LIST FILTERBY PATTERN nosuch*
COMMAND LIST FILTERBY PATTERN GETRA*
COMMAND LIST FILTERBY WHAT x
COMMAND LIST FILTERBY PATTERN slowlog*
COMMAND DOCS nosuch
COMMAND GETKEYS
COMMAND GETKEYS GET
COMMAND GETKEYS GET k
COMMAND GETKEYS PING
COMMAND GETKEYS ECHO a b
COMMAND GETKEYS NOSUCH k
COMMAND GETKEYS MSET a 1 b 2
COMMAND GETKEYS DEL a b c
COMMAND GETKEYS OBJECT ENCODING k
WAIT 0 0
WAIT -1 0
WAIT 0 x
WAIT 0 -1
WAIT x 0
WAIT 0
SLOWLOG
SLOWLOG FOO
SLOWLOG LEN x
SLOWLOG GET 1 2
SLOWLOG RESET
SLOWLOG LEN
SLOWLOG GET -2
SLOWLOG GET x
SLOWLOG GET 0
CLUSTER KEYSLOT k
CLUSTER KEYSLOT {x}a
CLUSTER
CLUSTER FOO
CLUSTER KEYSLOT
CLUSTER SLOTS x
CLUSTER COUNTKEYSINSLOT x
CLUSTER COUNTKEYSINSLOT 16384
CLUSTER GETKEYSINSLOT 0 -1
CLUSTER GETKEYSINSLOT 0
SCAN 0 COUNT 0
SCAN abc
KEYS *
SCAN 0 COUNT 1000
SCAN 0 MATCH {x}* COUNT 1000
DBSIZE
CLUSTER COUNTKEYSINSLOT 16287
DEL k
DEL n
DEL counter
DEL fresh
DEL new
DEL {x}e {x}g {x}h {x}m
RANDOMKEY
DBSIZE
KEYS *
SCAN 0
MSET {x}a 1 {x}b 2
SET k v EX 100
FLUSHALL WHAT
FLUSHALL SYNC ASYNC
DBSIZE
FLUSHALL
DBSIZE
SET k v
TTL k
FLUSHDB ASYNC
GET k
RESET
QUIT
"""


# What these answer is each server's own, and has the same form.
FORMS = ["TIME", "LOLWUT", "INFO", "HELLO", "CLIENT ID", "CLIENT INFO", "CLIENT LIST", "COMMAND COUNT", "CLUSTER SLOTS",
         "CLUSTER SHARDS", "CLUSTER NODES", "CLUSTER INFO", "CLUSTER MYID", "MULTI", "TIME", "GET k", "INFO", "CLUSTER SLOTS", "EXEC"]

# Of servers that have the password "sesame".
GUARDED = """GET k
GET
NOSUCH
PING
MULTI
EXEC
HELLO
HELLO 3
HELLO 3 AUTH default wrong
HELLO 2 AUTH nobody sesame
AUTH wrong
AUTH ''
AUTH sesamesesame
AUTH nobody sesame
GET k
AUTH sesame
GET k
AUTH wrong
GET k
RESET
GET k
AUTH default sesame
GET k
RESET
HELLO 3 AUTH default sesame SETNAME me
GET k
CLIENT GETNAME
RESET
QUIT"""

# Redis 7.0 doesn't have them: as the pages of Valkey say.
LATER = [("SET e v IFEQ v", b"$-1"), ("SET e v", b"+OK"), ("SET e w IFEQ x", b"$-1"), ("SET e w IFEQ v", b"+OK"),
         ("DELIFEQ e v", b":0"), ("DELIFEQ e w", b":1"), ("CLIENT SETINFO LIB-NAME x", b"+OK"), ("CLIENT NO-TOUCH ON", b"+OK")]


def form(answer):
    return (answer[0], *map(form, answer[1:])) if isinstance(answer, tuple) else answer[:1]


def gets(*keys):
    return b"".join(b"*2\r\n$3\r\nGET\r\n$%d\r\n%s\r\n" % (len(key), key.encode()) for key in keys)


# Said at once, and answered until the connection ends.
SPEECHES = [
    b"SET k 0\r\nSETRANGE long 20000 x\r\n",
    gets("k", "absent", "k", "k") + b"INCR k\r\n" + gets(*["k"] * 300),
    b"MULTI\r\n" + gets(*"kkkk") + b"EXEC\r\n",
    b"CLIENT REPLY SKIP\r\n" + gets(*"kkkkk"),
    b"SET k 1\r\nINCR k\r\nGET k\r\n",
    b"CLIENT REPLY OFF\r\nSUBSCRIBE a\r\nPING\r\nPSUBSCRIBE b\r\nUNSUBSCRIBE\r\nPUNSUBSCRIBE\r\nCLIENT REPLY ON\r\n",
    b"CLIENT REPLY SKIP\r\nNOSUCH\r\nPING a\r\n",
    b"CLIENT REPLY SKIP\r\nCLIENT REPLY SKIP\r\nPING a\r\nPING b\r\n",
    b"CLIENT REPLY OFF\r\nPING a\r\nCLIENT REPLY SKIP\r\nPING b\r\nPING c\r\nCLIENT REPLY ON\r\nPING d\r\n",
    b"PING a\r\nPING \"b\r\nPING c\r\n",
    b"*0\r\n*-1\r\n\r\nPING\r\n",
    b"PING 'a b' \"c\\x41\\n\"\r\nECHO 'a b'\r\nECHO \"c\\x41\\n\"\r\n",
    b"*1\r\n$4\r\nPING\r\n*1\r\n+PING\r\n",
    b"*2\r\n$4\r\nECHO\r\n$-1\r\n",
    b"*x\r\n",
    b"*1\r\n$2000000000\r\n",
    b"QUIT\r\nPING\r\n",
]


def words(line):
    import shlex
    return shlex.split(line)


@contextlib.contextmanager
def redis_server(directory, password=None, clustered=True):
    """The port of a cluster of one, or of a standalone server."""
    # Its nodes talk to each other at a port of their own, which would be 10,000 above and might be somebody's.
    port, bus = free_ports(2)
    redis = subprocess.Popen(
        [shutil.which("redis-server") or "redis-server", "--port", str(port), "--cluster-port", str(bus), "--bind",
         "127.0.0.1", "--save", "", "--dir", directory, "--cluster-enabled", "yes" if clustered else "no"],
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        wait_for("redis-server", lambda: can_connect(port))
        with Line(port) as line:
            if clustered:
                line.ask("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
                wait_for("redis' cluster", lambda: b"cluster_state:ok" in line.ask("CLUSTER", "INFO"))
            if password:
                line.ask("CONFIG", "SET", "requirepass", password)
        yield port
    finally:
        redis.kill()
        redis.wait()


@check(["rocksdb", "lmdb", "sqlite"])
def redis_clients_hear_what_redis_says(engine):
    """Over a hundred commands, in both versions of the protocol."""
    with (Cluster(engine, groups=(100,), replicas=1, controllers=1, resp=["--resp-flush"]).up() as cluster,
          redis_server(cluster.path) as port):
        door = cluster.group(100)[0].resp_port
        different = []
        for version in (2, 3):
            with Line(port) as theirs, Line(door) as ours:
                for line in (theirs, ours):
                    if version == 3:
                        line.ask("HELLO", "3")
                for text in FORMS:
                    expected, found = (line.ask(*words(text)) for line in (theirs, ours))
                    if form(as_redis_7(text, expected)) != form(found):
                        different.append(f"RESP{version} {text}: redis {expected!r:.400}, flotilla {found!r:.400}")
                different += [f"RESP{version} {sentence}" for sentence in differences(theirs, ours, DIALOGUE)]
        different += described_otherwise(port, door)
        require(not different, f"{len(different)} answers differ: " + "; ".join(different[:12]))
        absent, named = absent_commands(port, door) - ADDED_COMMANDS, commands_said_to_be_absent()
        require(absent == named, f"docs/reference/redis-commands.md doesn't say why {sorted(absent - named)} aren't there, "
                                 f"and says it of {sorted(named - absent)}, which are")
        # Who has said everything and ends his side is still answered.
        for speech in SPEECHES:
            heard = [said_after(speech, at) for at in (port, door)]
            require(heard[0] == heard[1], f"{speech} is answered {heard[0]} by redis, and {heard[1]} by flotilla")
        # More than is read as one request, and than Redis sends to who has ended his side.
        heard = said_after(gets(*["k", "long"] * 15) + b"DEL long\r\n", door)
        require(heard == said_after(gets("k", "long"), port) * 15 + b":1\r\n", "a pipeline of long values is answered wrongly")
        with Line(door) as line:
            line.ask("SET", "brief", "v", "PX", 1)
            time.sleep(0.01)
        heard = said_after(gets("absent", "brief", "", "absent"), door).split(b"\r\n")
        require([answer[:4] for answer in heard] == [b"$-1", b"$-1", b"-ERR", b"$-1", b""], f"a pipeline of reads: {heard}")
        # Writes that come in one packet are carried out in their order, those that answer with a value among them.
        with Line(door) as line:
            for text, expected in LATER:
                require((found := line.ask(*words(text))) == expected, f"{text} is answered {found}")
            for turn in range(50):
                line.socket.sendall(b"SET k a%d\r\nGETSET k b%d\r\nAPPEND k c\r\nGET k\r\n" % (turn, turn))
                answers = [line.answer() for _ in range(4)]
                expected = [b"+OK", b"$a%d" % turn, b":%d" % len(f"b{turn}c"), b"$b%dc" % turn]
                require(answers == expected, f"a pipeline was answered {answers}, not {expected}")


@check(["mixed"])
def redis_clients_hear_what_redis_says_from_three_engines_that_agree(engine):
    with (ManagedCluster(engine, flags=["--resp-flush"]).up() as cluster, redis_server(cluster.path, clustered=False) as port,
          Line(port) as theirs, Line(cluster.host.resp_port) as ours):
        # WAIT counts replicas, and Redis has none. A standalone Redis refuses the commands of cluster mode.
        dialogue = re.sub(r"(?m)^(WAIT (0|-1) 0|ASKING|READONLY|READWRITE|CLUSTER.*)\n", "", DIALOGUE)
        # In the second part all keys go.
        for part in dialogue.partition("KEYS *\n"):
            different = differences(theirs, ours, part)
            require(not different, "; ".join(different[:12]))
            cluster.wait_replicas_agree(100)


@check(["rocksdb"])
def redis_clients_are_asked_for_the_password_as_redis_does_and_nobody_sees_it(engine):
    with one_host(engine) as cluster:
        with open(os.open(os.path.join(cluster.path, "password"), os.O_CREAT | os.O_WRONLY, 0o600), "w") as file:
            file.write("sesame\n")
        cluster.node_options = ["--resp-password-file", os.path.join(cluster.path, "password")]
        node = cluster.up().host
        with redis_server(cluster.path, password="sesame") as port, Line(port) as theirs, Line(node.resp_port) as ours:
            for text in GUARDED.split("\n"):
                answers = [as_redis_7(text, theirs.ask(*words(text))), ours.ask(*words(text))]
                expected, found = (form(answer) if isinstance(answer, tuple) else answer for answer in answers)
                require(expected == found, f"{text}: redis {expected!r}, flotilla {found!r}")
        require(said_after(gets(*"kkkk"), node.resp_port).count(b"-NOAUTH") == 4, "a pipeline is read without the password")
        with Line(node.resp_port) as line, open(f"/proc/{node.process.pid}/cmdline") as arguments:
            said = [line.ask(*words(text)) for text in ("AUTH sesame", "INFO", "CONFIG GET *", "CLIENT LIST", "SLOWLOG GET -1")]
            require(said[0] == b"+OK" and "sesame" not in f"{said}{arguments.read()}{node.log_text()}", "the password can be seen")


def differences(theirs, ours, dialogue):
    different, times = [], []
    for text in dialogue.strip().split("\n"):
        times.append(time.monotonic())
        expected, found = (ordered(line.ask(*words(text)), text) for line in (theirs, ours))
        # The two were told the key's end a few lines before, one after the other: mostly within less than would show.
        if text.startswith("TTL ") and expected[1:].isdigit() and found[1:].isdigit():
            if abs(int(expected[1:]) - int(found[1:])) <= round(2 * (time.monotonic() - times[-16:][0])):
                continue
        if as_redis_7(text, expected) != found:
            different.append(f"{text}: redis {expected!r}, flotilla {found!r}")
    return different


def described_otherwise(theirs, ours):
    """What clients route by: arity, places of keys, and whether a command writes. And the group that it is documented in."""
    def described(line, name):
        info, docs = line.ask("COMMAND", "INFO", name)[1], line.ask("COMMAND", "DOCS", name)
        if not isinstance(info, tuple):
            return None
        fields = dict(zip(docs[2][1::2], docs[2][2::2]))
        arity = ARITIES.get(info[1:3], info[2]) if line is redis else info[2]
        flags = {b"+write", b"+readonly"} & set(info[3])
        return (len(info), info[1], arity, info[4:7], flags, fields[b"$group"], b"$summary" in fields)

    with Line(theirs) as redis, Line(ours) as line:
        pairs = [(described(redis, name[1:]), described(line, name[1:])) for name in line.ask("COMMAND", "LIST")[1:]]
    return [f"COMMAND: redis {expected}, flotilla {found}" for expected, found in pairs if expected and expected != found]


def absent_commands(theirs, ours):
    """Of one with others below it that isn't there at all, only its own name."""
    with Line(theirs) as redis, Line(ours) as line:
        names = [name[1:].decode() for name in redis.ask("COMMAND", "LIST")[1:]]
        answers = line.ask("COMMAND", "INFO", *names)[1:]
        known = {name for name, answer in zip(names, answers, strict=True) if isinstance(answer, tuple)}
        return {(name if name.split("|")[0] in known else name.split("|")[0]).upper() for name in names if name not in known}


def commands_said_to_be_absent():
    with open(os.path.join(ROOT, "docs", "reference", "redis-commands.md")) as file:
        rows = file.read().partition("| Unsupported |")[2].partition("\n\n")[0].split("\n")[2:]
    found = set()
    for row in rows:
        for name, below in re.findall(r"`([^`]+)`(?: \(`([^`]+)`\))?", row.split(" | ")[0]):
            found |= {f"{name}|{word}" for word in below.split()} or set(name.split())
    return found


def said_after(commands, port):
    with socket.create_connection(("127.0.0.1", port), timeout=10) as client:
        client.sendall(commands)
        client.shutdown(socket.SHUT_WR)
        return b"".join(iter(lambda: client.recv(4096), b""))


LISTS = ("KEYS", "SCAN", "COMMAND LIST")


def ordered(answer, text):
    """Keys are listed in any order, and a set has none."""
    if not isinstance(answer, tuple):
        return answer
    parts = [ordered(part, text) for part in answer[1:]]
    if answer[0] == "~" or text.startswith(LISTS):
        parts.sort(key=repr)
    return answer[:1] + tuple(parts)


def can_connect(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@check(["rocksdb"])
def redis_clients_that_take_nothing_shut_nobody_out(engine):
    """They ask for four times what the node may hold, and read none of it."""
    with one_host(engine, mode="proxy", flags=["--memory-budget", "256"]).up() as cluster:
        cluster.run("kv", "put", "large", "-", stdin=os.urandom(8 << 20))
        node = cluster.host
        greedy = [Line(node.resp_port) for _ in range(8)]
        for line in greedy:
            line.socket.sendall(b"GET large\r\n" * 16)
        for turn in range(20):
            cluster.run("kv", "put", "small", str(turn), "--timeout", "5")
            with Line(node.resp_port) as line:
                answer = line.ask("GET", "small")
                require(answer == b"$%d" % turn, f"a small read is refused: {answer!r}")
            time.sleep(0.1)
        with open(f"/proc/{node.process.pid}/status") as file:
            most = next(int(row.split()[1]) for row in file if row.startswith("VmHWM")) >> 10
        require(most < 1024, f"the node took {most} MiB")
        for line in greedy:
            line.socket.close()


@check(["rocksdb"])
def what_redis_clients_leave_with_a_node_stays_within_its_budget(engine):
    """Twice the budget or more of each: transactions that never end, a byte behind a large command, writes for a group that is gone."""
    large = b"$8000000\r\n" + bytes(8_000_000) + b"\r\n"
    with two_groups(engine, mode="proxy", flags=["--memory-budget", "256"]).up() as cluster:
        owner = cluster.owners()[shard_of("k", 2)]
        node = cluster.group(101 if owner == 100 else 100)[0]
        cluster.group(owner)[0].crash()
        for speech in (b"MULTI\r\n" + (b"SET k " + b"x" * 60_000 + b"\r\n") * 260, b"*2\r\n$6\r\nSELECT\r\n" + large + b"*",
                       b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n" + large):
            with contextlib.ExitStack() as lines:
                for _ in range(72):
                    with contextlib.suppress(OSError):
                        lines.enter_context(socket.create_connection(("127.0.0.1", node.resp_port), timeout=10)).sendall(speech)
                with open(f"/proc/{node.process.pid}/status") as file:
                    held = next(int(row.split()[1]) for row in file if row.startswith("RssAnon")) >> 10
                print(f"{speech[:16]}: {held} MiB")
                require(held < 448, f"{speech[:16]}: the node holds {held} MiB")


@check(["rocksdb"])
def idle_redis_clients_take_little(engine):
    """10,000 of them take at most 8 KiB each; where so many files can't be open, a hundred are answered."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    count = 10_000 if hard >= 20_000 else 100
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    clients = []
    try:
        with one_host(engine).up() as cluster:
            node = cluster.host

            def memory():
                with open(f"/proc/{node.process.pid}/status") as status:
                    return next(int(line.split()[1]) for line in status if line.startswith("RssAnon"))

            before = memory()
            for _ in range(count):
                clients.append(socket.create_connection(("127.0.0.1", node.resp_port), timeout=20))
                clients[-1].sendall(b"PING\r\n")
            for client in clients:
                require(client.recv(16) == b"+PONG\r\n", "a client isn't answered")
            with Line(node.resp_port) as line:
                require(b"connected_clients:%d" % (count + 1) in line.ask("INFO", "clients"), "some were sent away")
            each = (memory() - before) / count
            require(each <= 8 or count == 100, f"{each:.1f} KiB for each of {count} connections")
    finally:
        for client in clients:
            client.close()
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@check(["rocksdb", "lmdb", "sqlite"])
def a_keys_end_survives_move_conversion_and_restore(engine):
    end, shape = 4_000_000_000_123, dict(replicas=1, controllers=1, shards=1, resp=True)

    def owner(cluster):
        return cluster.group(cluster.owners()[0])[0]

    def ask(cluster, *command):
        with Line(owner(cluster).resp_port) as line:
            return line.ask(*command)

    with Cluster(engine, **shape).up() as old, Cluster(OTHER[engine], **shape) as new:
        ask(old, "SET", "k", "v", "PXAT", end)
        all_at(old, 101 if owner(old).gid == 100 else 100)
        node = owner(old)
        stop_nodes([node])
        old.run("snapshot", "convert", "--from", node.directory, "--to", node.directory + "-new", "--engine", OTHER[engine])
        node.directory, node.engine = node.directory + "-new", OTHER[engine]
        require(json.loads(old.run("snapshot", "dump", node.directory))["endMs"] == end, "the inspector shows another end")
        old.up(join=False)
        require((found := ask(old, "PEXPIRETIME", "k")) == b":%d" % end, f"moved and converted, it ends at {found}")
        stop_nodes(old.nodes)
        archive = os.path.join(old.path, "backup")
        back_up(old, [node.directory for node in old.nodes], archive)
        code, _, err = restore(archive, new.path, new, OTHER[engine])
        require(code == 0, f"restore: exit {code}: {err}")
        new.up(join=False)
        require((found := ask(new, "PEXPIRETIME", "k")) == b":%d" % end, f"restored, it ends at {found}")


@check(["rocksdb"])
def redis_commands_are_counted_for_prometheus(engine):
    with Cluster(engine, replicas=1, controllers=1, shards=1, resp=True) as cluster:
        ports = dict(zip((100, 101), free_ports(2)))
        for gid, port in ports.items():
            cluster.group(gid)[0].arguments = lambda words=cluster.group(gid)[0].arguments() + ["--http-port", str(port)]: words
        owner = cluster.up().owners()[0]
        for gid, port in ports.items():
            said_after(gets(*"kkkkk") + b"PING\r\n", cluster.group(gid)[0].resp_port)
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as answer:
                page = answer.read().decode()
            for line in ("commands_total 6\n", 'command_duration_seconds_count{command="get"} 5\n', "connections ",
                         f"redirects_total {0 if gid == owner else 5}\n", "slow_commands_total "):
                require(f"\nflotilla_redis_{line}" in page, f"group {gid} doesn't say {line!r}")


@check(["rocksdb"])
def the_hottest_keys_are_named(engine):
    """Among 2,000 keys that are read now and then, the two that are asked for all the time."""
    with two_groups(engine, mode="proxy").up() as cluster:
        stop = threading.Event()

        def ask(number):
            import redis
            client = redis.Redis(port=cluster.group(100 + number % 2)[0].resp_port)
            turn = 0
            while not stop.wait(0.002):
                turn += 1
                with client.pipeline(transaction=False) as pipe:
                    for _ in range(20):
                        pipe.get("home")
                    pipe.set("visits", turn).get(f"cold {(turn * 7 + number) % 2000}")
                    pipe.execute()

        threads = [threading.Thread(target=ask, args=(number,)) for number in range(2)]
        for thread in threads:
            thread.start()
        try:
            def hottest():
                return json.loads(cluster.run("kv", "hotkeys", "-w", "json"))
            wait_for("the hottest keys", lambda: [row["key"] for row in hottest()[:2]] == ["home", "visits"], 45)
            rows = {row["key"]: row for row in hottest()}
            require(rows["home"]["readsPerSecond"] > 10 * rows["home"]["writesPerSecond"], f"{rows['home']}")
            require(rows["visits"]["writesPerSecond"] > rows["visits"]["readsPerSecond"], f"{rows['visits']}")
            require(len(rows) < 40, f"{len(rows)} keys are called hot")
            with Dashboard(cluster.endpoints) as dashboard:
                dashboard.wait("the Redis clients of both hosts", lambda state: [
                    redis["connections"] >= 1 and redis["commandsPerSecond"] > 20
                    and any(command["p99Ms"] > 0 for command in redis["commands"])
                    for redis in state["topology"]["redisByHost"].values()] == [True, True])
        finally:
            stop.set()
            for thread in threads:
                thread.join(60)
