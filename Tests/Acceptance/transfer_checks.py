"""`kv export`, `kv import`, and steps of `kv txn` that cover only part of a prefix."""

import json

from checks import check
from harness import MIXED, Cluster, require


@check(MIXED)
def export_and_dump_import_exactly(engine):
    def small(shards):
        return Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=shards).up()

    def exported(cluster):
        return sorted(cluster.run("kv", "export").splitlines())

    with small(1) as source, small(4) as target:
        source.put_many([(f"{{t}}{number}", f"={number}") for number in range(4_200)])
        source.run("kv", "put", "{t}binary", "-", stdin=bytes(range(256)))
        source.run("kv", "put", "{t}ttl", "", "--ttl", "1h")
        expected = exported(source)
        require(len(expected) == 4_202 and json.loads(expected[-1])["endMs"] > 0, f"{expected[-2:]}")
        files = [source.run("kv", "export", "--format", form) for form in ("json", "csv")]
        node = source.group(100)[0]
        node.kill(15)
        files += [source.run("snapshot", "dump", node.directory, "--format", form) for form in ("json", "csv")]

        code, _, error = target.cli("kv", "import", "-", stdin=files[0] + b"{")
        require(code == 1 and "line 4203" in error and not exported(target), f"a bad last line: {code} {error}")
        for index, file in enumerate(files):
            target.run("kv", "import", "-", stdin=file)
            # A CSV dump has no expiry times.
            compared = slice(-1 if index == 3 else None)
            require(exported(target)[compared] == expected[compared], f"file {index} was imported differently")
            for deleted, remains in ((b"4096\n", True), (b"106\n", False)):
                _, output, error = target.cli("kv", "txn", stdin=b"delete-all {t}\n")
                require(output == deleted and ("more keys remain" in error) == remains, f"{output} {error}")

        rows = "".join(f"k{number % 3},{number}{'x' * 600_000}\n" for number in range(6))
        target.run("kv", "import", "-", stdin=f"key,value\n{rows}".encode())
        require([value[0] for value in target.contents().values()] == list("345"), "an earlier record won")
