"""Redis' libraries and tools, as Debian has them, while shards move and leaders are killed."""

import os
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from checks import check
from harness import Cluster, Failure, require, wait_for
from managed_cluster import two_groups
from placement_checks import shard_of
from redis_checks import Line

RUBY = """
require "redis"
# Version 5 has moved the cluster client into a gem of its own.
SEPARATE = Redis::VERSION.to_i >= 5
require "redis-clustering" if SEPARATE
class Lie < StandardError; end
$stdout.sync = true
token, *ports = ARGV
number = 0
client = nil
until $stdin.closed?
  begin
    nodes = ports.map { |port| "redis://127.0.0.1:#{port}" }
    client ||= SEPARATE ? Redis::Cluster.new(nodes: nodes, timeout: 5) : Redis.new(cluster: nodes, timeout: 5)
    client.set("ruby #{number}", number.to_s)
    raise Lie, "ruby #{number} has another value" unless client.get("ruby #{number}") == number.to_s
    _, count = client.pipelined { |pipe| pipe.call("FLOTILLA.SESSION", token, number + 1); pipe.incr("ruby's count") }
    raise Lie, "the count is #{count} after #{number}" unless count == number + 1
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


def new_session(port):
    with Line(port) as line:
        return line.ask("FLOTILLA.SESSION", "NEW")[1:].decode()


def count_once(client, token, number, key):
    """What a counter is after the increment with this number, however often it is sent."""
    return client.pipeline(transaction=False).execute_command("FLOTILLA.SESSION", token, number).incr(key).execute()[1]


@check()
def redis_clients_follow_shards_and_leaders(engine):
    """redis-py's cluster client and Ruby's write and count while every shard moves and a leader is killed: what they were told is
    there, and every count is exact."""
    from redis.cluster import ClusterNode, RedisCluster
    import logging
    logging.disable(logging.CRITICAL)
    with Cluster(engine, resp=True).up() as cluster:
        ports = [node.resp_port for node in cluster.nodes if node.gid]
        stop, written, troubles, failures = threading.Event(), [{} for _ in range(8)], {}, []

        def connect():
            return RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", port) for port in ports], socket_timeout=5)

        def write(number):
            client, token, counter = None, new_session(ports[0]), f"counter {number}"
            while not stop.is_set():
                key, value = f"writer {number} / {len(written[number])}", f"{number}.{len(written[number])}"
                try:
                    client = client or connect()
                    client.set(key, value)
                    found = client.get(key)
                    if found != value.encode():
                        failures.append(f"{key} is {found!r}, not {value}")
                    # This finds the counter's node, on whose connection the number and its write go together.
                    client.get(counter)
                    node, turn = client.get_redis_connection(client.get_node_from_key(counter)), len(written[number]) + 1
                    if (found := count_once(node, token, turn, counter)) != turn:
                        failures.append(f"{counter} is {found}, not {turn}")
                    written[number][key] = value
                except Exception as error:
                    # In a failover redis-py lets out more than its RedisError (RedisClusterException is none, and 4.3.4 breaks
                    # with a TypeError where it copies what it knows of nodes that are gone): a new client asks again.
                    troubles[number] = repr(error)
                    client = None
                    time.sleep(0.05)

        def have_written(counts):
            """Whether each writer got 20 further than the count that it had."""
            late = [number for number, count in enumerate(counts) if len(written[number]) <= count + 20]
            require(not late, f"writers {late} aren't that far; their clients' last errors: {[troubles.get(number) for number in late]}")
            return True

        threads = [threading.Thread(target=write, args=(number,)) for number in range(8)]
        for thread in threads:
            thread.start()
        ruby_log = open(os.path.join(cluster.path, "ruby"), "ab")
        ruby = subprocess.Popen(["ruby", "-e", RUBY, new_session(ports[0]), *map(str, ports)], stdin=subprocess.PIPE, stdout=ruby_log, stderr=ruby_log)

        def told_ruby():
            # Through a descriptor of its own: to seek in the one that Ruby has would move where it writes.
            with open(ruby_log.name) as said:
                lines = said.read().split("\n")[:-1]
            if ruby.poll() is not None:
                raise Failure(f"Ruby has ended: {[line for line in lines if not line.isdigit()][:2]}")
            return lines

        try:
            wait_for("writes", lambda: have_written([0] * 8) and len(told_ruby()) > 20)
            before = cluster.owners()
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


@check()
def a_redis_client_hears_of_a_move_once_and_of_nothing_else(engine):
    """Each of eight connections sends commands to a shard that goes back and forth, and follows where it is sent."""
    with Cluster(engine, resp=True).up() as cluster:
        keys = [key for key in (f"key{number}" for number in range(20000)) if shard_of(key, 8) == 0]
        cluster.put_many([(key, "x" * 4096) for key in keys])
        first = cluster.leader(cluster.owners()[0])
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
                cluster.move(0, 101 if cluster.owners()[0] == 100 else 100)
                cluster.wait_settled(120)
        finally:
            stop.set()
            for thread in threads:
                thread.join(60)
        require(not others, f"clients heard {others[:4]}")
        told = [len(answers) for answers in sent]
        require(max(told) <= moves, f"in {moves} moves clients were sent on {told} times: {max(sent, key=len)}")


@check(["rocksdb"])
def a_pipeline_through_a_proxy_keeps_its_order_and_hears_nothing_of_moves(engine):
    with two_groups(engine, mode="proxy").up() as cluster:
        shard = shard_of("count", 2)

        def move():
            for _ in range(4):
                cluster.move(shard, 201 - cluster.owners()[shard])
                cluster.wait_settled()

        with Line(cluster.host.resp_port) as line, ThreadPoolExecutor() as pool:
            moving, count = pool.submit(move), 0
            while not moving.done():
                line.socket.sendall(b"INCR count\r\n" * 5 + b"PING\r\n")
                answers = [line.answer() for _ in range(6)]
                require(answers == [b":%d" % (count + more) for more in range(1, 6)] + [b"+PONG"], f"after {count}: {answers}")
                count += 5
            moving.result()


@check()
def a_node_answers_for_all_and_a_numbered_write_happens_once(engine):
    """Clients that know of no cluster count through moves and two leaders' ends, and every count is exact."""
    import redis
    with two_groups(engine, replicas=3, mode="proxy").up() as cluster:
        ports = [host.resp_port for host in cluster.hosts]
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
            """With a client that knows of no cluster."""
            turn, token = 0, new_session(ports[0])
            while not stop.is_set():
                client = redis.Redis(port=ports[turn % len(ports)], socket_timeout=5)
                try:
                    while not stop.is_set():
                        # A retry has the same value, because a SET that timed out may still be executed.
                        key, value = f"plain {len(written)}", str(len(written))
                        client.set(key, value)
                        if (found := client.get(key)) != value.encode():
                            failures.append(f"{key} is {found!r}, not {value}")
                        if (found := count_once(client, token, len(written) + 1, "plain count")) != len(written) + 1:
                            failures.append(f"redis-py's count is {found} after {len(written)}")
                        written[key] = value
                except (redis.exceptions.RedisError, OSError):
                    turn += 1
                    time.sleep(0.02)

        threads = [threading.Thread(target=count, args=(number,)) for number in range(8)] + [threading.Thread(target=write)]
        for thread in threads:
            thread.start()
        try:
            wait_for("counts", lambda: failures or min(counts) > 20)
            for shard, gid in enumerate(cluster.owners()):
                cluster.move(shard, 101 if gid == 100 else 100)
            cluster.wait_settled(120)
            for gid in (100, 101):
                leader = cluster.leader(gid)
                leader.crash()
                before = [*counts, len(written)]
                wait_for("counts after a leader's end", lambda: failures or all(
                    now > then + 20 for now, then in zip([*counts, len(written)], before)))
                leader.start()
                cluster.ready()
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


@check()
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

        def benchmark(count, works="set,get,incr"):
            return subprocess.Popen(
                ["redis-benchmark", "--cluster", "-p", port, "-t", works, "-n", str(count), "-c", "20", "-P", "8", "-q"],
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

        stop, heard = threading.Event(), {f"count{number}": [] for number in range(8)}

        def count():
            while not stop.is_set():
                for key, answers in heard.items():
                    answers.append(cli("incr", key))

        def have_counted_on():
            before = {key: len(answers) for key, answers in heard.items()}
            wait_for("redis-cli's counts", lambda: all(any(map(str.isdigit, heard[key][before[key] + 1:])) for key in heard))

        counter, running = threading.Thread(target=count), benchmark(40000)
        counter.start()
        try:
            for shard, gid in enumerate(cluster.owners()):
                cluster.move(shard, 101 if gid == 100 else 100)
            cluster.wait_settled(120)
            end(running)
            require(all(answer.isdigit() for answers in heard.values() for answer in answers), "redis-cli has heard of the moves")
            running = benchmark(10_000_000, "set")
            have_counted_on()
            require(running.poll() is None, "redis-benchmark has ended before the leader")
            cluster.leader(101).kill(signal.SIGKILL)
            have_counted_on()
        finally:
            stop.set()
            counter.join(60)
            # It gives up with its first broken connection, whoever the server is.
            running.kill()
            running.communicate()
        # redis-cli sends nothing twice: what it has no answer for was carried out once, or not at all.
        for key, answers in heard.items():
            last = unknown = 0
            for answer in answers + [cli("incr", key)]:
                if answer.isdigit():
                    require(1 <= int(answer) - last <= 1 + unknown, f"{key} is {answer} after {last} and {unknown} without an answer")
                    last, unknown = int(answer), 0
                else:
                    unknown += 1

        def total():
            return sum(int(pair["value"]) for pair in cluster.json("kv", "scan", "--prefix", "counter:", "--limit", "100000"))

        def names_the_leader():
            masters = [row for row in cli("cluster", "nodes").split("\n") if "master" in row]
            return any(f":{cluster.leader(101).resp_port}@" in row for row in masters)

        wait_for("the new leader to be named", names_the_leader)
        before = total()
        end(benchmark(4000, "incr"))
        require(total() - before == 4000, f"redis-benchmark's 4000 increments have made {total() - before}")
