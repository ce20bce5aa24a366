"""A node with a damaged directory refuses to start and destroys nothing."""

import signal
from pathlib import Path

from checks import check
from damage_sweep import sweep
from harness import Cluster, require


@check(engines=["rocksdb"])
def missing_current_file_is_refused_without_changes(engine):
    with Cluster(engine, groups=(100,), replicas=1, controllers=1).up() as cluster:
        node = cluster.group(100)[0]
        cluster.run("kv", "put", "k", "v")
        node.kill(signal.SIGTERM)
        files = Path(node.directory, "engine")
        saved = (files / "CURRENT").rename(Path(cluster.path, "CURRENT"))
        before = {file.name: file.read_bytes() for file in files.iterdir()}
        code, _, error = cluster.cli(*node.arguments())
        require(before == {file.name: file.read_bytes() for file in files.iterdir()}, "the refused start changed files")
        require(code == 1 and "CURRENT is missing" in error, f"exit {code}: {error}")
        saved.rename(files / "CURRENT")
        node.start()
        require(cluster.get("k") == "v", "the key is lost")


@check(engines=["rocksdb", "lmdb", "sqlite"])
def every_missing_or_truncated_file_gives_all_data_or_a_clear_error(engine: str) -> None:
    """scripts/check damage adds bit flips and a larger directory."""
    outcomes = sweep(engine, restarts=1, value_bytes=100, flips=0)
    require(outcomes["refused"] > 0 and outcomes["complete"] > 0, f"{outcomes}")
