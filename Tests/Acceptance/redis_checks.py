"""Redis' clients on the cluster: each answer compared with that of a real redis-server, and clients that follow a shard."""

import json
import os
import re
import resource
import shutil
import signal
import socket
import subprocess
import threading
import time

from checks import check
from dashboard_checks import Dashboard, nodes_of
from harness import ROOT, Cluster, Failure, free_ports, require, wait_for
from placement_checks import shard_of


class Line:
    """A connection that says what it got, to the byte."""

    def __init__(self, port, timeout=10):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=timeout)
        self.file = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def send(self, *words):
        words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
        self.socket.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))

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
COMMAND LIST FILTERBY PATTERN getra*
COMMAND LIST FILTERBY WHAT x
COMMAND DOCS nosuch
COMMAND GETKEYS
COMMAND GETKEYS GET
COMMAND GETKEYS GET k
COMMAND GETKEYS PING
COMMAND GETKEYS NOSUCH k
COMMAND GETKEYS MSET a 1 b 2
COMMAND GETKEYS DEL a b c
COMMAND GETKEYS OBJECT ENCODING k
WAIT 0 0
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
         "CLUSTER SHARDS", "CLUSTER NODES", "CLUSTER INFO", "CLUSTER MYID"]

# Redis 7.0 doesn't have them: as the pages of Valkey say.
LATER = [("SET e v IFEQ v", b"$-1"), ("SET e v", b"+OK"), ("SET e w IFEQ x", b"$-1"), ("SET e w IFEQ v", b"+OK"),
         ("DELIFEQ e v", b":0"), ("DELIFEQ e w", b":1"), ("CLIENT SETINFO LIB-NAME x", b"+OK"), ("CLIENT NO-TOUCH ON", b"+OK")]


def form(answer):
    return (answer[0], *map(form, answer[1:])) if isinstance(answer, tuple) else answer[:1]


# Said at once, and answered until the connection ends.
SPEECHES = [
    b"SET k 1\r\nINCR k\r\nGET k\r\n",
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


@check(["rocksdb", "lmdb", "sqlite"])
def redis_clients_hear_what_redis_says(engine):
    """Over a hundred commands, in both versions of the protocol."""
    # Its nodes talk to each other at a port of their own, which would be 10,000 above and might be somebody's.
    port, bus = free_ports(2)
    with Cluster(engine, groups=(100,), replicas=1, controllers=1, resp=["--resp-flush"]).up() as cluster:
        redis = subprocess.Popen(
            [shutil.which("redis-server") or "redis-server", "--port", str(port), "--cluster-port", str(bus), "--bind",
             "127.0.0.1", "--save", "", "--dir", cluster.path, "--cluster-enabled", "yes"],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            wait_for("redis-server", lambda: can_connect(port))
            with Line(port) as line:
                line.ask("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
                wait_for("redis' cluster", lambda: b"cluster_state:ok" in line.ask("CLUSTER", "INFO"))
            different = []
            for version in (2, 3):
                with Line(port) as theirs, Line(cluster.group(100)[0].resp_port) as ours:
                    for line in (theirs, ours):
                        if version == 3:
                            line.ask("HELLO", "3")
                    for text in FORMS:
                        expected, found = (line.ask(*words(text)) for line in (theirs, ours))
                        if form(expected) != form(found):
                            different.append(f"RESP{version} {text}: redis {expected!r:.400}, flotilla {found!r:.400}")
                    for text in DIALOGUE.strip().split("\n"):
                        expected, found = (ordered(line.ask(*words(text)), text) for line in (theirs, ours))
                        if expected != found:
                            different.append(f"RESP{version} {text}: redis {expected!r}, flotilla {found!r}")
            require(not different, f"{len(different)} answers differ: " + "; ".join(different[:12]))
            absent, named = absent_commands(port, cluster.group(100)[0].resp_port), commands_said_to_be_absent()
            require(absent == named, f"docs/redis.md doesn't say why {sorted(absent - named)} aren't there, "
                                     f"and says it of {sorted(named - absent)}, which are")
            # Who has said everything and ends his side is still answered.
            for speech in SPEECHES:
                heard = [said_after(speech, at) for at in (port, cluster.group(100)[0].resp_port)]
                require(heard[0] == heard[1], f"{speech} is answered {heard[0]} by redis, and {heard[1]} by flotilla")
            # Writes that come in one packet are carried out in their order, those that answer with a value among them.
            with Line(cluster.group(100)[0].resp_port) as line:
                for text, expected in LATER:
                    require((found := line.ask(*words(text))) == expected, f"{text} is answered {found}")
                for turn in range(50):
                    line.socket.sendall(b"SET k a%d\r\nGETSET k b%d\r\nAPPEND k c\r\nGET k\r\n" % (turn, turn))
                    answers = [line.answer() for _ in range(4)]
                    expected = [b"+OK", b"$a%d" % turn, b":%d" % len(f"b{turn}c"), b"$b%dc" % turn]
                    require(answers == expected, f"a pipeline was answered {answers}, not {expected}")
        finally:
            redis.kill()
            redis.wait()


def absent_commands(theirs, ours):
    """Of one with others below it that isn't there at all, only its own name."""
    with Line(theirs) as redis, Line(ours) as line:
        names = [name[1:].decode() for name in redis.ask("COMMAND", "LIST")[1:]]
        answers = line.ask("COMMAND", "INFO", *names)[1:]
        known = {name for name, answer in zip(names, answers, strict=True) if isinstance(answer, tuple)}
        return {(name if name.split("|")[0] in known else name.split("|")[0]).upper() for name in names if name not in known}


def commands_said_to_be_absent():
    with open(os.path.join(ROOT, "docs", "redis.md")) as file:
        rows = file.read().partition("| absent |")[2].partition("\n\n")[0].split("\n")[2:]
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


RUBY = """
require "redis"
class Lie < StandardError; end
$stdout.sync = true
ports, number = ARGV, 0
client = nil
until $stdin.closed?
  begin
    client ||= Redis.new(cluster: ports.map { |port| "redis://127.0.0.1:#{port}" }, timeout: 5)
    client.set("ruby #{number}", number.to_s)
    raise Lie, "ruby #{number} has another value" unless client.get("ruby #{number}") == number.to_s
    puts number
    number += 1
  rescue Lie
    raise
  rescue StandardError
    # In a failover errors of its own get out, such as ReloadNeeded, and it keeps what it knows of a cluster through some:
    # a new one asks again.
    client = nil
    sleep 0.05
  end
end
"""


@check(["rocksdb"])
def redis_clients_that_take_nothing_shut_nobody_out(engine):
    """They ask for four times what the node may hold, and read none of it."""
    with Cluster(engine, groups=(100,), replicas=1, controllers=1, resp=["--memory-budget", "256"]).up() as cluster:
        cluster.run("kv", "put", "large", "-", stdin=os.urandom(8 << 20))
        node = cluster.group(100)[0]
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


@check(["rocksdb", "lmdb", "sqlite", "mixed"])
def redis_clients_follow_shards_and_leaders(engine):
    """redis-py's cluster client and Ruby's write while every shard moves and a leader is killed: what they were told is there."""
    import redis
    from redis.cluster import ClusterNode, RedisCluster
    import logging
    logging.disable(logging.CRITICAL)
    with Cluster(engine, resp=True).up() as cluster:
        ports = [node.resp_port for node in cluster.nodes if node.gid]
        stop, written, troubles, failures = threading.Event(), [{} for _ in range(8)], {}, []

        def connect():
            return RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", port) for port in ports], socket_timeout=5)

        def write(number):
            client = None
            while not stop.is_set():
                key, value = f"writer {number} / {len(written[number])}", str(time.time())
                try:
                    client = client or connect()
                    client.set(key, value)
                    found = client.get(key)
                    if found != value.encode():
                        failures.append(f"{key} is {found!r}, not {value}")
                    written[number][key] = value
                except Exception as error:
                    # In a failover redis-py lets out more than its RedisError (RedisClusterException is none, and 4.3.4 breaks
                    # with a TypeError where it copies what it knows of nodes that are gone): a new client asks again.
                    troubles[number] = repr(error)
                    if not isinstance(error, (redis.exceptions.RedisError, OSError)):
                        client = None
                    time.sleep(0.05)

        def have_written(counts):
            """Whether each writer got 20 further than the count that it had."""
            late = [number for number, count in enumerate(counts) if len(written[number]) <= count + 20]
            require(not late, f"writers {late} aren't that far; their clients' last errors: {troubles}")
            return True

        threads = [threading.Thread(target=write, args=(number,)) for number in range(8)]
        for thread in threads:
            thread.start()
        ruby_log = open(os.path.join(cluster.path, "ruby"), "ab")
        ruby = subprocess.Popen(["ruby", "-e", RUBY, *map(str, ports)], stdin=subprocess.PIPE, stdout=ruby_log, stderr=ruby_log)

        def told_ruby():
            # Through a descriptor of its own: to seek in the one that Ruby has would move where it writes.
            with open(ruby_log.name) as said:
                lines = said.read().split("\n")[:-1]
            if ruby.poll() is not None:
                raise Failure(f"Ruby has ended: {[line for line in lines if not line.isdigit()][:2]}")
            return lines

        try:
            wait_for("writes", lambda: have_written([0] * 8) and len(told_ruby()) > 20)
            before = cluster.query()["shards"]
            for shard, gid in enumerate(before):
                cluster.move(shard, 101 if gid == 100 else 100)
            cluster.wait_settled(120)
            leader = cluster.leader(101)
            leader.kill(signal.SIGKILL)
            counts, ruby_count = [len(keys) for keys in written], len(told_ruby())
            wait_for("writes after the leader's end", lambda: have_written(counts))
            wait_for("Ruby's writes after the leader's end", lambda: len(told_ruby()) > ruby_count + 20)
            leader.start()
            numbers = told_ruby()
        finally:
            stop.set()
            ruby.kill()
            ruby.wait()
            for thread in threads:
                thread.join(60)
        require(not failures, f"{len(failures)} wrong answers: {failures[:4]}")
        require(numbers == [str(number) for number in range(len(numbers))], f"Ruby says {numbers[-3:]}")
        written.append({f"ruby {number}": number for number in numbers})
        contents = cluster.contents()
        lost = [key for keys in written for key, value in keys.items() if contents.get(key) != value]
        require(not lost, f"{len(lost)} acknowledged writes are lost: {lost[:4]}")


@check(["rocksdb", "lmdb", "sqlite", "mixed"])
def a_redis_client_hears_of_a_move_once_and_of_nothing_else(engine):
    """Each of eight connections sends commands to a shard that goes back and forth, and follows where it is sent."""
    with Cluster(engine, resp=True).up() as cluster:
        keys = [key for key in (f"key{number}" for number in range(20000)) if shard_of(key, 8) == 0]
        cluster.put_many([(key, "x" * 4096) for key in keys])
        first = cluster.leader(cluster.query()["shards"][0])
        stop, counts, sent, others = threading.Event(), [0] * 8, [[] for _ in range(8)], []

        def work(number):
            line, counter = Line(first.resp_port), keys[number]
            line.ask("SET", counter, 0)
            while not stop.is_set():
                answer = line.ask("INCR", counter)
                if answer.startswith(b"-MOVED "):
                    sent[number].append(answer)
                    line.socket.close()
                    line = Line(int(answer.rsplit(b":", 1)[1]))
                elif answer == b":%d" % (counts[number] + 1):
                    counts[number] += 1
                else:
                    return others.append(answer)
            line.socket.close()

        threads = [threading.Thread(target=work, args=(number,)) for number in range(8)]
        for thread in threads:
            thread.start()
        moves = 6
        try:
            for _ in range(moves):
                before = list(counts)
                wait_for("writes", lambda: all(count > old + 20 for count, old in zip(counts, before)) or others)
                cluster.move(0, 101 if cluster.query()["shards"][0] == 100 else 100)
                cluster.wait_settled(120)
        finally:
            stop.set()
            for thread in threads:
                thread.join(60)
        require(not others, f"clients heard {others[:4]}")
        told = [len(answers) for answers in sent]
        require(max(told) <= moves, f"in {moves} moves clients were sent on {told} times: {max(sent, key=len)}")


@check(["rocksdb", "mixed"])
def a_node_answers_for_all_and_a_numbered_write_happens_once(engine):
    """Clients that know of no cluster count through moves and two leaders' ends, and every count is exact."""
    import redis
    with Cluster(engine, resp=["--resp-proxy"]).up() as cluster:
        ports = [node.resp_port for node in cluster.nodes if node.gid]
        plain = redis.Redis(port=ports[0], socket_timeout=15)
        keys = [f"key {number}" for number in range(200)]
        for key in keys:
            plain.set(key, key.upper())
        require(plain.mget(keys) == [key.upper().encode() for key in keys], "MGET over all slots lacks something")
        require(plain.exists(*keys) == 200 and plain.dbsize() == 200, f"of 200 keys {plain.exists(*keys)} exist, and {plain.dbsize()} count")
        require({key.decode() for key in plain.scan_iter(count=50)} == set(keys), "SCAN doesn't list what there is")
        require(plain.info("server")["redis_mode"] == "standalone", "it speaks of a cluster")
        with plain.pipeline(transaction=False) as pipe:
            for key in keys:
                pipe.append(key, "!").get(key)
            require(pipe.execute()[1::2] == [f"{key.upper()}!".encode() for key in keys], "a pipeline's reads don't see its writes")
        require(plain.delete(*keys[:50]) == 50 and plain.dbsize() == 150, "DEL over many slots leaves some")

        stop, counts, failures = threading.Event(), [0] * 8, []

        def count(number):
            """Sends each write again under its number until it is answered, to whichever node answers."""
            line, token, turn = None, None, number
            while not stop.is_set() and not failures:
                try:
                    if line is None:
                        line = Line(ports[turn % len(ports)], timeout=3)
                    if token is None:
                        token = line.ask("FLOTILLA.SESSION", "NEW")[1:]
                    line.ask("FLOTILLA.SESSION", token, counts[number] + 1)
                    answer = line.ask("INCR", f"counter {number}")
                except OSError:
                    answer = b"-"
                if answer == b":%d" % (counts[number] + 1):
                    counts[number] += 1
                elif answer.startswith(b":"):
                    failures.append(f"counter {number} is {answer!r} after {counts[number]}")
                else:
                    if line is not None:
                        line.socket.close()
                    line, turn = None, turn + 1
                    time.sleep(0.02)

        written = {}

        def write():
            """With a client that knows of no cluster, and of no numbers."""
            turn = 0
            while not stop.is_set():
                client = redis.Redis(port=ports[turn % len(ports)], socket_timeout=5)
                try:
                    while not stop.is_set():
                        key, value = f"plain {len(written)}", str(time.time())
                        client.set(key, value)
                        if (found := client.get(key)) != value.encode():
                            failures.append(f"{key} is {found!r}, not {value}")
                        written[key] = value
                except (redis.exceptions.RedisError, OSError):
                    turn += 1
                    time.sleep(0.02)

        threads = [threading.Thread(target=count, args=(number,)) for number in range(8)] + [threading.Thread(target=write)]
        for thread in threads:
            thread.start()
        try:
            wait_for("counts", lambda: failures or min(counts) > 20)
            for shard, gid in enumerate(cluster.query()["shards"]):
                cluster.move(shard, 101 if gid == 100 else 100)
            cluster.wait_settled(120)
            for gid in (100, 101):
                leader = cluster.leader(gid)
                leader.kill(signal.SIGKILL)
                before = [*counts, len(written)]
                wait_for("counts after a leader's end", lambda: failures or all(
                    now > then + 20 for now, then in zip([*counts, len(written)], before)))
                leader.start()
        finally:
            stop.set()
            for thread in threads:
                thread.join(60)
        require(not failures, f"{failures[:4]}")
        found = [int(cluster.get(f"counter {number}")) for number in range(8)]
        contents = cluster.contents()
        lost = [key for key, value in written.items() if contents.get(key) != value]
        require(not lost, f"{len(lost)} acknowledged writes are lost: {lost[:4]}")
        # The last one may have had no answer.
        require(all(0 <= now - told <= 1 for now, told in zip(found, counts)), f"counted {counts}, found {found}")


@check(["rocksdb"])
def idle_redis_clients_take_little(engine):
    """10,000 of them take at most 8 KiB each; where so many files can't be open, a hundred are answered."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    count = 10_000 if hard >= 20_000 else 100
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    clients = []
    try:
        with Cluster(engine, groups=(100,), replicas=1, controllers=1, resp=True).up() as cluster:
            node = cluster.group(100)[0]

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


@check(["rocksdb"])
def the_hottest_keys_are_named(engine):
    """Among 2,000 keys that are read now and then, the two that are asked for all the time."""
    with Cluster(engine, groups=(100, 101), replicas=1, controllers=1, resp=["--resp-proxy"]).up() as cluster:
        stop = threading.Event()

        def ask(number):
            import redis
            client = redis.Redis(port=cluster.group(100 + number % 2)[0].resp_port)
            turn = 0
            while not stop.is_set():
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
                # The controller serves none, each group one of them.
                dashboard.wait("Redis' clients", lambda state: [
                    node["redis"] and node["redis"]["connections"] >= 1 and node["redis"]["commandsPerSecond"] > 20
                    and any(command["p99Ms"] > 0 for command in node["redis"]["commands"])
                    for node in nodes_of(state)] == [None, True, True])
        finally:
            stop.set()
            for thread in threads:
                thread.join(60)


@check(["rocksdb"])
def redis_tools_work_on_the_cluster(engine):
    """redis-cli follows MOVED and a new leader, redis-benchmark finds the nodes and goes on while shards move, and keys end."""
    with Cluster(engine, resp=True).up() as cluster:
        port = str(cluster.group(100)[0].resp_port)

        def cli(*words):
            done = subprocess.run(["redis-cli", "-c", "-p", port, *words], capture_output=True, timeout=30)
            return done.stdout.decode().strip()

        for number in range(20):
            require(cli("set", f"key{number}", "v", "px", "700" if number % 2 else "600000") == "OK", "a SET isn't answered OK")
        for number in range(0, 20, 2):
            require(cli("get", f"key{number}") == "v", f"key{number} is gone")
        # Nothing is written meanwhile: the log's time must pass for those who look.
        time.sleep(0.8)
        gone = [number for number in range(20) if cli("get", f"key{number}") == ""]
        require(gone == list(range(1, 20, 2)), f"these have ended: {gone}")
        require(cluster.get("key1") is None and cluster.get("key2") == "v", "flotilla kv sees other keys")
        def benchmark(count):
            return subprocess.Popen(
                ["redis-benchmark", "--cluster", "-p", port, "-t", "set,get,incr", "-n", str(count), "-c", "20", "-P", "8", "-q"],
                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

        def end(running):
            text = running.communicate(timeout=120)[0].decode().replace("\r", "\n")
            require(running.returncode == 0 and "requests per second" in text, f"redis-benchmark: {text[-400:]}")
            return text

        # A page of keys has 1,000: those behind it may be drawn too.
        cluster.put_many([(f"{{any}}{number:04}", "v") for number in range(1500)])
        drawn = set()
        for node in cluster.nodes:
            if node.gid:
                done = subprocess.run(["redis-cli", "-p", str(node.resp_port)], input=b"RANDOMKEY\n" * 100, capture_output=True, timeout=30)
                drawn.update(word for word in done.stdout.decode().split() if word.startswith("{any}"))
        require(any(key > "{any}1000" for key in drawn), f"only these are drawn: {sorted(drawn)[-3:]}")
        text = end(benchmark(3000))
        require("rror" not in text, f"redis-benchmark: {text[-400:]}")
        running = benchmark(40000)
        for shard, gid in enumerate(cluster.query()["shards"]):
            cluster.move(shard, 101 if gid == 100 else 100)
        cluster.wait_settled(120)
        end(running)
        # A leader is gone, and redis-cli is told by another node who leads now.
        leader = next(node for node in cluster.nodes if node is cluster.leader(101))
        leader.kill(signal.SIGKILL)
        for number in range(20):
            wait_for(f"key{number} to be written", lambda: cli("set", f"key{number}", str(number)) == "OK")
        require([cli("get", f"key{number}") for number in range(20)] == [str(number) for number in range(20)], "values differ")
