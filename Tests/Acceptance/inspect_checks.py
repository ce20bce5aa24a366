"""The inspector's summary, usage, filters and HTML report, on keys that a Redis client wrote."""

import json
import re

from browser_checks import pages
from checks import check
from harness import Cluster, require
from managed_cluster import ManagedCluster
from redis_checks import Line
from redis_mode_checks import equal
from restore_checks import restore

MARKUP = '</title><img src=x onerror="alert()">:'
KEYS = 204
HASH_BYTES = 300 * 1000


def write_keys(line):
    for words in [
        ["HSET", "cart:big", *(word for number in range(300) for word in (number, "v" * 1000))],
        *(["HSET", f"user:{number:03}", "name", "n" * number] for number in range(200)),
        ["ZADD", "rank", 1, "a", 2, "b"],
        ["SET", "session:1", "private-value", "EX", 7200],
        ["SET", MARKUP + "1", "v" * 100_000],
    ]:
        require(line.ask(*words)[:1] != b"-", f"{words[:2]} failed")


def check_sizes(cluster, path):
    summary = cluster.json("snapshot", "inspect", path)["summary"]
    equal({row["type"]: row["keys"] for row in summary["types"] if row["keys"]}, {"string": 2, "hash": 201, "zset": 1})
    equal({row["ttl"]: row["keys"] for row in summary["ttls"] if row["keys"]}, {"none": KEYS - 1, "under 1 d": 1})
    largest = summary["largest"][0]
    equal((largest["key"], largest["elements"], summary["deletedBytes"]), ("cart:big", 300, 0))
    require(HASH_BYTES < largest["bytes"] < 1.1 * HASH_BYTES, f"{largest}")
    equal(cluster.json("snapshot", "histogram", path)["values"]["largest"], largest["bytes"] - len("cart:big"))
    usage = cluster.json("snapshot", "usage", path)
    equal((usage["keys"], usage["bytes"], usage["children"][0]["bytes"]), (KEYS, summary["bytes"], largest["bytes"]))
    lines = cluster.run("snapshot", "keys", path, "--size", "-w", "json").splitlines()
    sizes = {row["key"]: row["bytes"] for row in map(json.loads, lines)}
    equal(sum(sizes.values()), summary["bytes"])
    equal([sizes[f"user:{number:03}"] - sizes["user:000"] for number in range(200)], list(range(200)))
    equal(cluster.json("snapshot", "verify", path)["keys"], KEYS)
    screen = cluster.run("snapshot", "inspect", path, "--summary")
    require(b"204 keys" in screen.splitlines()[0] and len(screen.splitlines()) <= 24, screen.decode())
    require(cluster.run("snapshot", "inspect", path).startswith(screen), "inspect must begin with the summary")


def check_filters(cluster, path):
    def keys(options):
        return sorted(cluster.run("snapshot", "keys", path, *options.split()).decode().splitlines())

    equal(keys("--type zset,string --start a"), ["rank", "session:1"])
    equal(keys("--pattern user:?9[89] --start user:099 --end user:199"), ["user:099", "user:198"])
    equal(keys("--with-ttl"), ["session:1"])
    usage = cluster.run("snapshot", "usage", path, "--without-ttl", "--separators=/").decode()
    require(re.search(r"user:\* +200 ", usage) and "session" not in usage, usage)
    equal(keys("--prefix cart --pattern user*"), [])
    equal(keys("--type zset --ttl"), ["rank\t-1"])
    require(6000 < int(keys("--prefix session --ttl")[0].split("\t")[1]) < 7300, "the TTL counts from the backup")
    equal(cluster.run("snapshot", "scan", path, "--type=zset"), b"rank\t(zset)\ta\t1\nrank\t(zset)\tb\t2\n")
    code, _, err = cluster.cli("snapshot", "keys", path, "--type=hsah")
    require(code == 64 and "zset" in err, f"exit {code}: {err}")


def check_page(cluster, path):
    require("is inside" in cluster.cli("snapshot", "inspect", path, "--html", f"{path}/SEAL")[2], "not refused")
    cluster.run("snapshot", "inspect", path, "--separators=:", "--html", f"{cluster.path}/report.html")
    with pages()[0].Browser() as browser:
        browser.navigate(f"file://{cluster.path}/report.html")
        equal(browser.evaluate("document.querySelectorAll('img, script, [src], [href]').length"), 0)
        labels = browser.evaluate("[...document.querySelectorAll('.treemap text')].map(text => text.textContent)")
        require(labels[0].startswith("cart:") and labels[1].startswith(MARKUP), f"{labels}")
        text = browser.evaluate("document.body.innerText")
        require(text.startswith("204 keys") and MARKUP + "1" in text and "private-value" not in text, text)


@check(["mixed"], slow="it runs in a browser")
def inspector_counts_keys_and_includes_elements(engine):
    with ManagedCluster(engine, shards=2, mode="proxy").up() as cluster, Cluster("lmdb", groups=(100,)) as restored:
        line = Line(cluster.host.resp_port, timeout=60)
        empty, backup = f"{cluster.path}/empty", f"{cluster.path}/backup"
        equal(cluster.json("backup", "create", "--controllers", cluster.endpoints, "--out", empty)["keys"], 0)
        write_keys(line)
        equal(cluster.json("backup", "create", "--controllers", cluster.endpoints, "--out", backup)["keys"], KEYS)
        cluster.wait_replicas_agree(100)
        directories = [host.stop()[1] for host in cluster.hosts]
        for path in [backup] + directories:
            check_sizes(cluster, path)
            check_filters(cluster, path)
        check_page(cluster, backup)
        growth = cluster.json("snapshot", "usage", backup, "--since", empty, "--sort=keys")["children"][0]
        equal((growth["prefix"], growth["growth"]["keys"]), ("user:", 200))
        convert = ["--from", directories[0], "--to", f"{cluster.path}/converted", "--engine=lmdb"]
        converted = cluster.run("snapshot", "convert", *convert)
        for output in (restore(backup, restored.path, restored, "lmdb")[1], converted):
            equal(re.findall(r"(\d+) keys", str(output)), [str(KEYS)])
