"""Programs written against each release's libraries still compile and run.

The samples in Tests/Compatibility/RELEASE stand for users' code. When one breaks, fix the library, not the sample.
They are compiled outside the package, so they cannot see `package` declarations, and linked with the existing build.
"""

import shlex
import subprocess
import tempfile
from pathlib import Path

from checks import check
from harness import ROOT, Cluster, built, require

SAMPLES = Path(ROOT, "Tests/Compatibility")


def releases_with(sample: str) -> list[str]:
    return sorted(path.parent.name for path in SAMPLES.glob(f"*/{sample}"))


def run(*command: str | Path) -> None:
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300)
    require(done.returncode == 0, f"{command[0]}: exit {done.returncode}:\n{done.stdout[-4000:]}")


def build_directory() -> Path:
    return Path(built("flotilla")).parents[1].joinpath("cache/release").resolve()


def swiftc(*arguments: str | Path) -> None:
    build = build_directory()
    scratch = build.parents[1]
    module_maps = [
        *Path(ROOT).glob("Sources/**/module.modulemap"),
        *scratch.glob("checkouts/*/Sources/**/include/module.modulemap"),
        *(path for path in build.glob("*.build/module.modulemap") if not path.parent.name.endswith("-tool.build")),
    ]
    run("swiftc", "-swift-version", "6", "-parse-as-library", "-whole-module-optimization", "-suppress-warnings",
        "-I", build / "Modules", *(word for path in module_maps for word in ("-Xcc", f"-fmodule-map-file={path}")),
        *arguments)


def compile_sample(sample: Path, directory: str, *arguments: str | Path) -> Path:
    build = build_directory()
    objects = [
        path for path in shlex.split((build / "flotilla.product/Objects.LinkFileList").read_text())
        if Path(path).parent.name != "flotilla.build"]
    objects += map(str, build.glob("EngineConformance.build/*.swift.o"))
    program = Path(directory, sample.name)
    swiftc(*sample.glob("*.swift"), *arguments, *objects, "-lrocksdb", "-lstdc++", "-llua5.1", "-llua5.1-cjson",
           "-llua5.1-bitop", "-lcrypto", "-Xlinker", "--strip-debug", "-o", program)
    return program


@check(releases_with("ReplicatedCounter"), builds=["flotilla"])
def released_counter_sample_runs(release: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        program = compile_sample(SAMPLES / release / "ReplicatedCounter", directory)
        run(program, "--engine", "lmdb", "--directory", f"{directory}/data", "--increments", "200")


# test-tool builds EngineConformance.
@check(releases_with("LibraryTour"), builds=["flotilla", "test-tool"])
def released_library_sample_runs(release: str) -> None:
    with Cluster("lmdb", replicas=1, controllers=1, shards=4) as cluster:
        program = compile_sample(SAMPLES / release / "LibraryTour", cluster.path)
        cluster.start()
        run(program, cluster.endpoints, cluster.addresses[100][0], cluster.addresses[101][0], f"{cluster.path}/data")
