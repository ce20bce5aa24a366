"""Blocking Redis commands across nodes, elections and migrations."""

import time
from concurrent.futures import ThreadPoolExecutor

from checks import check
from harness import require, wait_for
from managed_cluster import two_groups
from placement_checks import shard_of
from redis_checks import Line
from redis_mode_checks import array, equal

ENTRY = ("*", ("*", b"$s", ("*", ("*", b"$2-0", array("f", "v")))))

# The blocking command, the write that wakes it, and its reply.
CASES = [
    ("BLPOP a b 0", "RPUSH b x", array("b", "x")),
    ("BRPOP a 9", "RPUSH t x; RENAME t a", array("a", "x")),
    ("BLPOP a 0", "EVAL redis.call('rpush','a','x') 0", array("a", "x")),
    ("BLMOVE a b LEFT LEFT 0", "MULTI; RPUSH a gone; DEL a; EXEC; RPUSH a x", b"$x"),
    ("BRPOPLPUSH c d 0", "BLMOVE b c LEFT LEFT 0", b"$x"),
    ("BLMPOP 0 2 a b LEFT COUNT 2", "RPUSH a x y", ("*", b"$a", array("x", "y"))),
    ("BZPOPMIN z 0", "ZADD z 1 x", array("z", "x", "1")),
    ("BZPOPMAX z 0", "ZADD z 2 x", array("z", "x", "2")),
    ("BZMPOP 0 1 z MIN", "ZADD z 3 x", ("*", b"$z", ("*", array("x", "3")))),
]


def blocked_count(node):
    with Line(node.resp_port) as line:
        return int(line.ask("INFO", "clients").partition(b"blocked_clients:")[2].split()[0])


def block(node, command):
    before, line = blocked_count(node), Line(node.resp_port, timeout=30)
    line.send(*command.split())
    wait_for(f"{command} to block", lambda: blocked_count(node) > before, 15)
    return line


@check(["rocksdb"])
def redis_blocking_commands_are_woken(engine):
    with two_groups(engine).up() as cluster:
        nodes = cluster.hosts
        writer = Line(nodes[0].resp_port)
        for number, (command, writes, reply) in enumerate(CASES):
            line = block(nodes[number % 2], command)
            line.send("PING")
            for write in writes.split("; "):
                writer.ask(*write.split())
            equal((line.answer(), line.answer()), (reply, b"+PONG"))
        equal(writer.ask("BLPOP", "a", 0.05), b"*-1")
        equal([writer.ask(*text.split()) for text in ("MULTI", "BLPOP a 0", "EXEC")][-1], ("*", b"*-1"))

        writer.ask("XADD", "s", 1, "f", "old")
        for group in "gh":
            writer.ask("XGROUP", "CREATE", "s", group, "$")
        readers = [block(node, "XREAD BLOCK 0 STREAMS s $") for node in nodes]
        readers += [block(nodes[0], f"XREADGROUP GROUP {group} first BLOCK 0 STREAMS s >") for group in "gh"]
        second = block(nodes[1], "XREADGROUP GROUP g second BLOCK 0 STREAMS s >")
        gone, waiting = (block(node, "BLPOP q 0") for node in nodes)

        def is_idle():
            before = [row["commitIndex"] for gid in (100, 101) for row in cluster.status(gid)]
            time.sleep(1.2)
            return before == [row["commitIndex"] for gid in (100, 101) for row in cluster.status(gid)]

        wait_for("blocked clients to write no log entries", is_idle, 10)
        writer.ask("XADD", "s", 2, "f", "v")
        equal([reader.answer() for reader in readers], [ENTRY] * 4)
        writer.ask("XGROUP", "DESTROY", "s", "g")
        equal(second.answer()[:8], b"-NOGROUP")

        gone.file.close()
        gone.socket.close()
        wait_for("the closed client to be forgotten", lambda: blocked_count(nodes[0]) == 0, 10)
        writer.ask("RPUSH", "q", "x")
        equal(waiting.answer(), array("q", "x"))


@check(["rocksdb"])
def redis_blocking_pops_survive_failover_and_migration(engine):
    with two_groups(engine, replicas=3).up() as cluster, ThreadPoolExecutor(4) as pool:
        shard = shard_of("db0", cluster.shards)
        source = cluster.owners()[shard]
        target = 201 - source
        leader = cluster.leader(source)
        nodes = [host for host in cluster.hosts if host is not leader][:2]
        patient = []
        for node in nodes * 2:
            patient.append(block(node, "BLPOP fair 0"))
            time.sleep(0.3)

        def work(node):
            jobs = []
            with Line(node.resp_port, timeout=60) as line:
                while (reply := line.ask("BLPOP", "jobs", 0)) != array("jobs", "stop"):
                    require(isinstance(reply, tuple), f"a worker got {reply}")
                    jobs.append(int(reply[2][1:]))
            return jobs

        workers = [pool.submit(work, node) for node in nodes * 2]
        with Line(nodes[1].resp_port, timeout=30) as writer:
            for start in range(0, 300, 10):
                pushed = writer.ask("RPUSH", "jobs", *(f"{job:2000}" for job in range(start, start + 10)))
                require(pushed.startswith(b":"), f"RPUSH returned {pushed}")
                if start == 100:
                    leader.crash()
                    writer.ask("RPUSH", "fair", 0)
                elif start == 200:
                    cluster.move(shard, target)
            cluster.wait_settled()
            writer.ask("RPUSH", "jobs", *["stop"] * 4)
            equal(sorted(job for worker in workers for job in worker.result()), list(range(300)))
            writer.ask("RPUSH", "fair", 1, 2, 3)
        equal([line.answer() for line in patient], [array("fair", str(number)) for number in range(4)])
