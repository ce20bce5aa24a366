"""Every step of a move, and whatever can be lost in it: one owner, every acknowledged write, and nobody who helps."""

import collections
import signal
import time

from abort_checks import all_at, back_up
from checks import check
from harness import Cluster, Writers, require, wait_for

# Each is long enough to be found in it.
HOLDS = {"batch-fetched": 600, "changes-fetched": 600, "before-freeze": 900, "before-activate": 900, "before-collect": 900}
STEPS = ("Copying", "Following", "Deciding", "Collecting")
ENVIRONMENT = {"FLOTILLA_FAILPOINTS": ",".join(f"{name}={hold}" for name, hold in HOLDS.items())}


def restart(nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start(ENVIRONMENT)


def hang(nodes, seconds):
    """Longer than an election takes."""
    for node in nodes:
        node.signal(signal.SIGSTOP)
    try:
        time.sleep(seconds)
    finally:
        for node in nodes:
            node.signal(signal.SIGCONT)


LOSSES = {
    "the source's leader dies": lambda cluster, source, target: restart([cluster.leader(source)]),
    "the target's leader dies": lambda cluster, source, target: restart([cluster.leader(target)]),
    "the controller's leader dies": lambda cluster, source, target: restart([cluster.leader(0)]),
    "a majority of the controller hangs": lambda cluster, source, target: hang(cluster.group(0)[:2], 3),
    "both groups are restarted": lambda cluster, source, target: restart(cluster.group(source) + cluster.group(target)),
    "a majority of the source hangs": lambda cluster, source, target: hang(cluster.group(source)[:2], 3),
    "a majority of the target hangs": lambda cluster, source, target: hang(cluster.group(target)[:2], 3),
    "the source's leader hangs": lambda cluster, source, target: hang([cluster.leader(source)], 3),
    "the target's leader hangs": lambda cluster, source, target: hang([cluster.leader(target)], 3),
}


def reach(cluster, step):
    """Waits for the step of the one move; whether it was found in it."""
    seen = []

    def probe():
        moves = cluster.json("controller", "moves")["moves"]
        seen.append(moves[0].get("step") if moves else None)
        return seen[-1] == step or not moves
    wait_for(f"a move that is {step}", probe, 30)
    return seen[-1] == step


def holders(cluster):
    """Groups of which any node has shard 0, by its own word."""
    return {node["groupId"] for node in cluster.status() for row in node.get("shards", []) if row["shardId"] == 0}


@check(["mixed"], slow="36 moves in which something is lost", waits=True)
def whatever_is_lost_in_a_move_it_ends_with_one_owner_and_all_writes(engine):
    with Cluster(engine, shards=2).up(ENVIRONMENT) as cluster:
        keys = {f"key{number}": f"value{number}" for number in range(50)}
        cluster.put_many(list(keys.items()))
        all_at(cluster, 100)
        source, target = 100, 101
        met = collections.Counter()
        # More than is left to the freeze, in either shard: a second round has to bring it.
        much = [(f"{{{tag}}}much", "x" * 300_000) for tag in "abcd"]
        with Writers(cluster, count=4, rest=0.1) as writers:
            for name, lose in LOSSES.items():
                for step in STEPS:
                    began = time.monotonic()
                    cluster.move(0, target)
                    if step == "Following":
                        cluster.put_many(much)
                    was_found = reach(cluster, step)
                    lose(cluster, source, target)
                    met[step] += was_found
                    cluster.wait_settled(60)
                    owner = cluster.owners()[0]
                    require(owner in (source, target), f"{name} while {step}: the shard is at {owner}")
                    wait_for(f"group {owner} alone to have it, after {name} while {step}", lambda: holders(cluster) == {owner}, 30)
                    before = writers.total()
                    wait_for(f"writes after {name} while {step}", lambda: writers.total() > before + 8, 30)
                    print(f"        {time.monotonic() - began:4.1f} s  {step if was_found else 'over'}: {name}", flush=True)
                    if owner == target:
                        source, target = target, source
        # A busy machine may miss some.
        require(all(met[step] > len(LOSSES) // 2 for step in STEPS), f"of {len(LOSSES)} moves each step was met in only {dict(met)}")
        writers.verify()
        found = cluster.contents()
        require({key: found.get(key) for key in keys} == keys, "contents differ")
        for gid in (100, 101):
            cluster.wait_replicas_agree(gid)
        back_up(cluster)
