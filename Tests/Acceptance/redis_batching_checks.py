"""Woken clients, scripts and publications share commits and keep their order. Ranks survive a restart."""

from checks import check
from harness import require
from managed_cluster import ManagedCluster
from redis_blocking_checks import block
from redis_checks import Line
from redis_mode_checks import array, equal, follower_of

SCRIPT = "local n = redis.call('incr', KEYS[1]); redis.call('publish', 'c', n); return n"


@check(["mixed"])
def redis_batches_keep_their_order(engine):
    with ManagedCluster(engine).up() as cluster:
        follower = follower_of(cluster, 100)
        line, subscriber = Line(follower.resp_port, 60), Line(follower.resp_port, 60)

        def entries():
            return max(row["commitIndex"] for row in cluster.status(100))

        workers = [block(cluster.host, "BLPOP jobs 0") for _ in range(60)]
        before = entries()
        line.ask("RPUSH", "jobs", *range(60))
        equal([worker.answer() for worker in workers], [array("jobs", str(job)) for job in range(60)])
        require(entries() - before < 30, "each worker had a log entry of its own")

        subscriber.ask("SUBSCRIBE", "c")
        before = entries()
        replies = line.pipeline(*[("EVAL", SCRIPT, 1, "n")] * 200, *(("PUBLISH", "c", n) for n in range(201, 401)))
        equal(replies, [b":%d" % n for n in range(1, 201)] + [b":1"] * 200)
        equal([subscriber.answer()[-1] for _ in range(400)], [b"$%d" % n for n in range(1, 401)])
        require(entries() - before < 100, "each script had a log entry of its own")

        line.ask("ZADD", "z", *(word for n in range(6_000) for word in (n, n)))
        line.ask("SADD", "s", *"abc")
        line.pipeline(*(words for n in range(100) for words in (("SADD", "s", n), ("SPOP", "s"))))
        for node in cluster.hosts:
            node.crash()
            node.start()
        cluster.ready()
        cluster.wait_replicas_agree(100)
        for node in cluster.hosts:
            replies = Line(node.resp_port, 60).pipeline(
                ("READONLY",), ("ZRANK", "z", 3_333), ("ZRANGE", "z", 2_500, 2_500), ("SINTERCARD", 1, "s"))
            equal(replies, [b"+OK", b":3333", array("2500"), b":3"])
