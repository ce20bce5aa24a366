"""Moves that end without arriving, and groups that are lost for good."""

import os
import shutil

from checks import check
from harness import Cluster, Writers, require, wait_for


def all_at(cluster, gid):
    """Every shard is at this group, by hand, so that it stays there."""
    for shard, owner in enumerate(cluster.owners()):
        if owner != gid:
            cluster.move(shard, gid)
    cluster.wait_settled()


def lose(cluster, gid):
    for node in cluster.group(gid):
        node.kill()
        shutil.rmtree(node.directory)


def hold_activations(cluster, gid, milliseconds):
    """The group's leaders wait so long before they say that their group is to serve what its members have staged."""
    for node in cluster.group(gid):
        node.kill()
        node.start({"FLOTILLA_FAILPOINTS": f"before-activate={milliseconds}"})
    cluster.leader(gid)


def back_up(cluster):
    out = os.path.join(cluster.path, "backup")
    code, _, err = cluster.cli("backup", "create", "--controllers", cluster.endpoints, "--out", out, timeout=120)
    require(code == 0, f"backup create: exit {code}: {err}")


def frozen(cluster, shard, gid):
    """Waits until the shard is frozen at its source."""
    wait_for("the frozen shard", lambda: any(
        row["state"] == "BePulling" and row["shardId"] == shard
        for node in cluster.status(gid) for row in node["shards"]))


def staged(cluster, shard, gid, count=3):
    """Waits until the source, group 100, has frozen it, so many members of the target have it, and their leader is held
    before it says so (`hold_activations`)."""
    def nodes(group, state):
        return sum(
            row["state"] == state and row["shardId"] == shard
            for node in cluster.status(group) for row in node["shards"])
    wait_for("the frozen shard", lambda: nodes(100, "BePulling") >= 1)
    wait_for("the staged shard", lambda: nodes(gid, "Pulling") >= count)
    wait_for("its last changes", lambda: any("held at before-activate" in node.log_text() for node in cluster.group(gid)))


@check()
def a_move_to_a_group_that_is_down_can_be_aborted(engine):
    with Cluster(engine, shards=2).up() as cluster:
        keys = {f"key{number}": f"value{number}" for number in range(50)}
        cluster.put_many(list(keys.items()))
        all_at(cluster, 100)
        for node in cluster.group(101):
            node.kill()
        cluster.move(0, 101)
        require(cluster.query()["moves"][0]["phase"] == "Moving", f"{cluster.query()}")
        out = cluster.run("controller", "move", "0", "--abort").decode()
        require("shard 0: the move to group 101 is being aborted" in out, out)
        cluster.wait_settled(30)
        require(cluster.owners() == [100, 100], f"{cluster.query()}")
        cluster.run("kv", "put", "key0", "again")
        keys["key0"] = "again"
        require(cluster.contents() == keys, "contents differ")
        # Of nothing.
        number = cluster.query()["config"]
        for arguments in (["--abort"], ["--force-abort", "--accept-loss"]):
            code, _, err = cluster.cli("controller", "move", "0", *arguments)
            require(code == 1 and "shard 0 is not migrating" in err, f"{arguments}: exit {code}: {err}")
        for arguments, words in (
            (["7", "--abort"], "out of range"),
            (["0", "101", "--abort"], "leave the GID out"), (["0", "--accept-loss"], "--force-abort"),
            (["0", "--force-abort"], "--accept-loss"), (["0", "--abort", "--force-abort"], "not both"), (["0"], "<gid>"),
        ):
            code, _, err = cluster.cli("controller", "move", *arguments)
            require(code == (1 if words == "out of range" else 64) and words in err, f"{arguments}: exit {code}: {err}")
        require(cluster.query()["config"] == number, "a refused abort made a config")
        cluster.run("controller", "leave", "101")
        back_up(cluster)


@check()
def a_group_that_leaves_in_the_middle_of_a_move_takes_nothing_over(engine):
    with Cluster(engine, shards=2).up() as cluster:
        all_at(cluster, 100)
        # Long enough for a busy machine to look twice and give the order.
        hold_activations(cluster, 101, 8000)
        with Writers(cluster, count=4, rest=0.02) as writers:
            wait_for("writes", lambda: writers.total() > 20)
            cluster.move(0, 101)
            staged(cluster, 0, 101)
            cluster.run("controller", "leave", "101")
            cluster.wait_settled(30)
            config = cluster.query()
            require(config["shards"] == [100, 100] and list(config["groups"]) == ["100"], f"{config}")
            before = writers.total()
            wait_for("more writes", lambda: writers.total() > before + 20)
        writers.verify()
        back_up(cluster)


@check()
def a_shard_that_is_frozen_for_a_group_that_is_lost_for_good_is_served_again_by_force(engine):
    with Cluster(engine, shards=2).up() as cluster:
        all_at(cluster, 100)
        hold_activations(cluster, 101, 60000)
        keys = {f"key{number}": f"value{number}" for number in range(50)}
        cluster.put_many(list(keys.items()))
        cluster.move(0, 101)
        frozen(cluster, 0, 100)
        staged(cluster, 0, 101)
        lose(cluster, 101)
        cluster.run("controller", "move", "0", "--abort")
        require(cluster.cli("kv", "scan", "--timeout", "3")[0] == 69, "a shard that may be served elsewhere is served")
        config = cluster.query()
        require([move["phase"] for move in config["moves"]] == ["Aborting"], f"only the target's log decides: {config}")
        code, _, err = cluster.cli("controller", "move", "0", "--force-abort")
        require(code == 64 and "would be lost" in err, f"without --accept-loss: exit {code}: {err}")
        cluster.run("controller", "move", "0", "--force-abort", "--accept-loss")
        require(cluster.query()["moves"] == [], f"{cluster.query()}")
        wait_for("the shard", lambda: cluster.cli("kv", "scan", "--limit", "100", "--timeout", "5")[0] == 0, 30)
        require(cluster.contents() == keys, "contents differ")
        cluster.run("kv", "put", "key0", "again")
        cluster.run("controller", "leave", "101")
        back_up(cluster)


def taken_over_and_lost(cluster, failpoint):
    """Group 101 serves shard 0, hasn't told the controller that its move is over, and is lost. Returns the keys that were put."""
    all_at(cluster, 100)
    for node in cluster.group(101):
        node.kill()
        node.start({"FLOTILLA_FAILPOINTS": f"{failpoint}=60000"})
    keys = {f"key{number}": f"value{number}" for number in range(50)}
    cluster.put_many(list(keys.items()))
    cluster.move(0, 101)
    wait_for("the activation", lambda: [move["phase"] for move in cluster.query()["moves"]] == ["Collecting"])
    if failpoint == "after-collect":
        wait_for("the source's copy to go", lambda: all(
            row["state"] != "BePulling" for node in cluster.status(100) for row in node["shards"]))
    lose(cluster, 101)
    return keys


@check()
def a_shard_that_only_its_lost_target_had_begins_empty_by_force(engine):
    with Cluster(engine, shards=2).up() as cluster:
        keys = taken_over_and_lost(cluster, "after-collect")
        out = cluster.run("controller", "move", "0", "--force-abort", "--accept-loss").decode()
        require("shards 0: back at group 100" in out and "or empty" in out, out)
        wait_for("the shard", lambda: cluster.cli("kv", "scan", "--limit", "100", "--timeout", "5")[0] == 0, 30)
        found = cluster.contents()
        require(found and found.items() < keys.items(), f"{len(found)} keys are left")
        require(any("shard 0 starts empty" in node.log_text() for node in cluster.group(100)), "nobody says so")
        cluster.put_many(list(keys.items()))
        cluster.run("controller", "leave", "101")
        back_up(cluster)


@check()
def what_was_on_its_way_to_a_group_that_is_given_up_is_served_by_its_source(engine):
    with Cluster(engine, shards=2).up() as cluster:
        keys = taken_over_and_lost(cluster, "before-collect")
        out = cluster.run("controller", "give-up", "101", "--lose-data").decode()
        require("shards 0: back at group 100" in out, out)
        require(cluster.query()["moves"] == [], f"{cluster.query()}")
        wait_for("the shard", lambda: cluster.cli("kv", "scan", "--limit", "100", "--timeout", "5")[0] == 0, 30)
        require(cluster.contents() == keys, "contents differ")


@check()
def a_shard_of_a_lost_group_ends_where_its_newest_copy_is(engine):
    with Cluster(engine, shards=2).up() as cluster:
        all_at(cluster, 100)
        hold_activations(cluster, 101, 6000)
        keys = {f"key{number}": f"value{number}" for number in range(60)}
        cluster.put_many(list(keys.items()))
        cluster.move(0, 101)
        staged(cluster, 0, 101)
        lose(cluster, 100)
        out = cluster.run("controller", "give-up", "100", "--lose-data").decode()
        require("shards 1: lost" in out and "shards 0: lost unless their targets have them" in out, out)
        cluster.wait_settled(30)
        require(cluster.owners() == [101, 100], f"{cluster.query()}")
        for node in cluster.group(100):
            node.start()
        cluster.ready()
        found = cluster.contents()
        require(found and found.items() <= keys.items() and len(found) < len(keys), f"{len(found)} keys are left")
        cluster.run("kv", "put", "key0", "again")
        back_up(cluster)


@check(["rocksdb"])
def a_move_between_two_lost_groups_ends_by_force_and_names_its_shard(engine):
    with Cluster(engine, replicas=1, controllers=1, shards=1).up() as cluster:
        all_at(cluster, 100)
        lose(cluster, 101)
        cluster.move(0, 101)
        lose(cluster, 100)
        cluster.run("controller", "give-up", "100", "--lose-data")
        out = cluster.run("controller", "move", "0", "--force-abort", "--accept-loss").decode()
        require("shard 0: lost" in out and cluster.query()["moves"] == [], out)


@check()
def what_is_staged_in_full_arrives_without_its_source_after_a_restart(engine):
    with Cluster(engine, shards=1).up() as cluster:
        all_at(cluster, 100)
        hold_activations(cluster, 101, 60000)
        keys = {f"key{number}": f"value{number}" for number in range(60)}
        cluster.put_many(list(keys.items()))
        cluster.move(0, 101)
        staged(cluster, 0, 101)
        lose(cluster, 100)
        for node in cluster.group(101):
            node.kill()
        for node in cluster.group(101):
            node.start()
        wait_for("the shard, without an operator", lambda: cluster.owners() == [101], 20)
        require(cluster.contents() == keys, "contents differ")
        out = cluster.run("controller", "give-up", "100", "--lose-data").decode()
        require("lost" not in out and cluster.query()["moves"] == [], out)


@check(["rocksdb"])
def a_frozen_shard_waits_for_no_other_shards_copy(engine):
    with Cluster(engine, shards=5).up() as cluster:
        all_at(cluster, 100)
        hold_activations(cluster, 101, 60000)
        cluster.put_many([(f"key{number}", "value") for number in range(60)])
        cluster.move(4, 101)
        staged(cluster, 4, 101)
        for node in cluster.group(101):
            node.kill()
        for shard in range(4):
            cluster.move(shard, 101)
        for node in cluster.group(101):
            node.start({"FLOTILLA_FAILPOINTS": "before-fetch=60000"})
        wait_for("the frozen shard", lambda: cluster.owners() == [100, 100, 100, 100, 101], 20)


@check(["rocksdb"])
def a_target_that_is_there_is_not_overruled_by_force(engine):
    with Cluster(engine, shards=2).up({"FLOTILLA_FAILPOINTS": "before-collect=60000"}) as cluster:
        require(cluster.owners() == [100, 101], f"{cluster.query()}")
        keys = {f"key{number}": f"value{number}" for number in range(50)}
        cluster.put_many(list(keys.items()))
        cluster.move(1, 100)
        wait_for("the activation", lambda: [move["phase"] for move in cluster.query()["moves"]] == ["Collecting"])
        lose(cluster, 101)
        code, _, err = cluster.cli("controller", "move", "1", "--force-abort", "--accept-loss")
        require(code == 1 and "group 100 isn't lost" in err and "give-up 101" in err, f"the wrong end: exit {code}: {err}")
        cluster.run("controller", "give-up", "101", "--lose-data")
        require(cluster.query()["moves"] == [] and cluster.contents() == keys, "contents differ")


@check(["rocksdb"])
def a_group_that_is_never_founded_anew_can_be_removed(engine):
    with Cluster(engine, shards=4).up() as cluster:
        keys = {f"key{number}": f"value{number}" for number in range(50)}
        cluster.put_many(list(keys.items()))
        lose(cluster, 101)
        lost = [str(shard) for shard, gid in enumerate(cluster.owners()) if gid == 101]
        cluster.run("controller", "leave", "101")
        out = cluster.run("controller", "give-up", "101", "--lose-data").decode()
        require(f"shards {', '.join(lost)}: lost" in out, out)
        cluster.wait_settled(30)
        config = cluster.query()
        require(list(config["groups"]) == ["100"] and set(config["shards"]) == {100}, f"{config}")
        found = cluster.contents()
        require(found and found.items() < keys.items(), f"{len(found)} keys are left")
        cluster.put_many(list(keys.items()))
        back_up(cluster)
