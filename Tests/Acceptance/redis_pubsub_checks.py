"""Redis pub/sub across hosts."""

import signal

from auth_cluster import Redis, SecureHosts
from checks import check
from harness import require, wait_for
from managed_cluster import two_groups
from redis_checks import Line, redis_server
from redis_mode_checks import array, equal

# The connection, the number of replies to read, and the command.
DIALOGUE = """s 1 UNSUBSCRIBE
s 3 SUBSCRIBE a b a
s 1 PSUBSCRIBE [ab]*
s 1 SSUBSCRIBE a
s 1 GET k
s 1 PING
s 1 PING x
p 1 PUBLISH a 1
s 2
p 1 SPUBLISH a 2
s 1
p 1 PUBLISH nobody 3
p 1 PUBSUB CHANNELS a*
p 1 PUBSUB SHARDCHANNELS
p 1 PUBSUB NUMSUB a c
p 1 PUBSUB SHARDNUMSUB a b
p 1 PUBSUB NUMPAT
p 1 WATCH w
p 1 SET w 1
p 1 MULTI
p 1 PUBLISH b aborted
p 1 EXEC
p 1 MULTI
p 1 SET w 2
p 1 PUBLISH b committed
p 1 EXEC
s 2
s 2 UNSUBSCRIBE a c
s 1 PUNSUBSCRIBE
s 1 SUNSUBSCRIBE
p 1 PUBLISH a 4
s 1 RESET
p 1 PUBLISH b 5
s 1 GET w"""


def converse(subscriber_port, publisher_port, version):
    with Line(subscriber_port) as subscriber, Line(publisher_port) as publisher:
        subscriber.ask("HELLO", version)
        for text in DIALOGUE.split("\n"):
            who, count, *words = text.split()
            line = subscriber if who == "s" else publisher
            if words:
                line.send(*words)
            yield text, [line.answer() for _ in range(int(count))]


@check(["rocksdb"])
def redis_pubsub_across_hosts(engine):
    with two_groups(engine).up() as cluster:
        near, far = cluster.hosts
        with redis_server(cluster.path) as port:
            for version in (2, 3):
                ours, theirs = converse(far.resp_port, near.resp_port, version), converse(port, port, version)
                for found, expected in zip(ours, theirs, strict=True):
                    equal(found, expected)
        with Line(near.resp_port) as publisher, Line(far.resp_port) as subscriber, Line(far.resp_port) as slow:
            subscriber.ask("SUBSCRIBE", "c")
            publisher.socket.sendall(b"MULTI\r\n" + b"".join(b"PUBLISH c %d\r\n" % n for n in range(100)) + b"EXEC\r\n")
            equal([publisher.answer() for _ in range(102)][-1], array(*[1] * 100))
            equal([subscriber.answer() for _ in range(100)], [array("message", "c", str(n)) for n in range(100)])

            slow.ask("SUBSCRIBE", "flood")
            counts = [publisher.ask("PUBLISH", "flood", bytes(4 << 20)) for _ in range(16)]
            equal((counts[0], counts[-1]), (b":1", b":0"))
            far.wait_for_log("fast enough")

            far.signal(signal.SIGSTOP)
            publisher.ask("PUBLISH", "other", "x")
            for _ in range(50):
                publisher.send("PUBLISH", "other", "x")
            equal({publisher.answer() for _ in range(50)}, {b":0"})
            far.signal(signal.SIGCONT)

            cluster.run("host", "drain", far.address, "--wait")
            wait_for("a host without replicas to subscribe", lambda: publisher.ask("PUBLISH", "c", "x") == b":1", 10)
            equal(subscriber.answer(), array("message", "c", "x"))


@check(["rocksdb"])
def redis_databases_and_subscriptions_follow_permissions(engine):
    with SecureHosts(engine).up() as cluster:
        cluster.add_user("app", "--read-write", "{db3}", "--read", "news.")
        cluster.enable()
        app, admin = Redis(cluster, "app"), Redis(cluster, "admin")
        for command in (("GET", "{db3}k"), ("KEYS", "*"), ("PUBLISH", "news.a", "x")):
            require("NOPERM" in app(*command), f"{command} was allowed")
        equal(app.pipeline(("SELECT", 3), ("SET", "k", "v"), ("KEYS", "*"), ("RANDOMKEY",))[2:], [[b"k"], b"k"])
        app("PSUBSCRIBE", "news.*")
        equal((admin("PUBLISH", "news.a", "public"), app.reply()[-1]), (1, b"public"))
        cluster.run("role", "revoke", "app-role", "--read", "news.")
        admin("PUBLISH", "news.a", "secret")
        wait_for("the subscriber to be closed", lambda: admin("PUBSUB", "NUMPAT") == 0, 10)
