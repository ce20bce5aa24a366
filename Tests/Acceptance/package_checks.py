"""The tarball, `make install` and the files in deploy/. deployment_checks.py installs the .deb."""

import json
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import yaml
from checks import check
from harness import PROGRAM, ROOT, Cluster, Unsupported, free_base, free_ports, own_mounts, require, wait_for
from managed_cluster import ManagedCluster
from workstation import own_network

DEPLOY = Path(ROOT, "deploy")
PROMTOOL = shutil.which("promtool") or shutil.which("promtool", path=f"{ROOT}/.build-tools/bin")


def run(*command, **options):
    """Returns standard output and standard error together."""
    done = subprocess.run(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300, check=False, **options
    )
    require(done.returncode == 0, f"{command[:3]}: exit {done.returncode}: {done.stdout[-600:]}")
    return done.stdout


@check(["mixed"], slow="it compresses the program")
def package_tarball_runs_without_swift_or_engine_libraries(engine):
    own_mounts()
    with tempfile.TemporaryDirectory() as path:
        archive = run(f"{ROOT}/scripts/package", "--out", path, "tarball").splitlines()[-1]
        run("tar", "-xf", archive, "-C", path, "--strip-components", "1")
        run("mount", "-t", "tmpfs", "tmpfs", Path(shutil.which("swift")).resolve().parent.parent / "lib/swift")
        for name, place in re.findall(r"(\S+) => (\S+)", run("ldd", f"{path}/lib/flotilla/flotilla")):
            require(
                place.startswith(path) or re.match(r"lib(c|m|dl|pthread|gcc_s|stdc\+\+)\.", name),
                f"{name} is not bundled",
            )
        port = free_base(groups=1)
        command = f"bin/flotilla local --groups 1 --shards 2 --engine {engine} --base-port {port}".split()
        with subprocess.Popen(command, cwd=path, env={}, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as local:
            try:
                require(local.stdout.readline().startswith(b"ready"), "the cluster did not start")
                client = [f"{path}/bin/shardkvclient", "-ctrlers", f"localhost:{port}"]
                run(*client, "put", "k", "v")
                require(run(*client, "get", "k") == "v\n", "the value differs")
            finally:
                local.terminate()


@check(["rocksdb"])
def package_install_gives_valid_units_manual_and_completions(engine):
    with tempfile.TemporaryDirectory(suffix=" with space") as path:
        run("make", "-C", ROOT, "install", f"PREFIX={path}")
        units = [f"{path}/lib/systemd/system/flotilla{role}.service" for role in ("", "-controller@", "-group@")]
        complaints = run("systemd-analyze", "verify", "--man=no", *units)
        require("flotilla" not in complaints, complaints)
        run("systemd-sysusers", "--dry-run", f"--root={path}", f"{path}/lib/sysusers.d/flotilla.conf")
        manual = run(
            "man", "--warnings", "-l", f"{path}/share/man/man1/flotilla.1.gz", env=os.environ | {"LC_ALL": "C.UTF-8"}
        )
        require("--resp-port" in manual and "troff:" not in manual, manual[:500])
        run("bash", "-ec", 'source "$0"; complete -p flotilla', f"{path}/share/bash-completion/completions/flotilla")


def bootstrap(swift="Swift version 6.2 (swift-6.2-RELEASE)", rocksdb="7.8.3"):
    """Runs scripts/bootstrap on a mock system without packages. Returns the exit code and the messages."""
    mocks = {
        "swift": f"echo '{swift}'",
        "pkg-config": f"echo {rocksdb}",
        "dpkg-query": "exit 1",
        "apt-get": "exit 0",
        "sudo": "exit 0",
    }
    with tempfile.TemporaryDirectory() as path:
        for name, body in mocks.items():
            Path(path, name).write_text(f"#!/bin/sh\n{body}\n")
            Path(path, name).chmod(0o755)
        environment = {"PATH": f"{path}:{os.environ['PATH']}"}
        command = [f"{ROOT}/scripts/bootstrap", "--yes"]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        return done.returncode, done.stderr


@check(["rocksdb"])
def package_bootstrap_checks_versions_before_it_installs(engine):
    for system, cause in [
        ({"swift": "Swift version 6.0.3 (swift-6.0.3-RELEASE)"}, "is Swift 6.0.3; install Swift 6.2"),
        ({"swift": "Swift version 5.10.1 (swift-5.10.1-RELEASE)"}, "is Swift 5.10.1; install Swift 6.2"),
        ({"swift": "python-swiftclient 4.7.0"}, "no Swift version (python-swiftclient 4.7.0)"),
        ({"rocksdb": "6.11.4"}, "RocksDB 6.11.4 is not supported"),
        ({"rocksdb": "7.7.8"}, "RocksDB 7.7.8 is not supported"),
    ]:
        code, messages = bootstrap(**system)
        require(code == 69 and cause in messages and "will install" not in messages, (system, code, messages))
    for version in ("6.2-dev", "6.10.1", "7.0"):
        code, messages = bootstrap(swift=f"Swift version {version} (swift-{version})")
        require(code == 0 and "installed" in messages, (version, code, messages))
    for version in ("7.8.3", "7.10.2", "8.9.1", "9.10.0", "10.2.1", "11.8.0", "12.0.0"):
        code, messages = bootstrap(rocksdb=version)
        require(code == 0 and ("warning" in messages) == (version == "12.0.0"), (version, code, messages))


@check(["rocksdb"])
def package_manifests_and_examples_configure_valid_nodes(engine):
    # --check-config binds the ports, calls the hosts in `join`, and needs a writable data directory.
    own_mounts()
    own_network()
    run("mount", "-t", "tmpfs", "tmpfs", "/var/lib")
    with tempfile.TemporaryDirectory() as path:
        run(PROGRAM, "cert", "create-ca", cwd=path)
        run(PROGRAM, "cert", "create-node", "db1", "flotilla-0.flotilla", cwd=path)
        tls = "--certs-dir=certs"
        nodes = [([file.name.split("-")[0], "serve", "--config", file, tls], {}) for file in DEPLOY.glob("config/*-*")]
        nodes.append((["start", "--config", DEPLOY / "config/flotilla.yaml", tls], {}))
        for service in yaml.safe_load((DEPLOY / "docker/compose.yaml").read_text())["services"].values():
            if "start" in service["command"]:
                nodes.append((service["command"].split(), service["environment"]))
        for item in yaml.safe_load_all((DEPLOY / "kubernetes/flotilla.yaml").read_text()):
            if item["kind"] == "StatefulSet":
                container = item["spec"]["template"]["spec"]["containers"][0]
                pod_name = f"$({container['env'][0]['name']})"
                nodes.append(([*(word.replace(pod_name, "flotilla-0") for word in container["args"]), tls], {}))
        require(len(nodes) == 7, f"found {len(nodes)} nodes")
        for arguments, environment in nodes:
            run(PROGRAM, *arguments, "--check-config", env=environment, cwd=path)


@check(["rocksdb"])
def package_kubernetes_init_job_can_be_repeated(engine):
    job = yaml.safe_load((DEPLOY / "kubernetes/init.yaml").read_text())
    arguments = job["spec"]["template"]["spec"]["containers"][0]["args"]
    arguments = [word for word in arguments if not word.startswith(("--endpoints=", "--certs-dir="))]
    with ManagedCluster(engine, hosts=1) as cluster:
        cluster.start()
        for _ in range(2):
            run(PROGRAM, *arguments, "--endpoints", cluster.endpoints, "--replicas", "1", "--shards", "2")


@check(["rocksdb"])
def package_metrics_alerts_and_panels_pass_promtool(engine):
    if not PROMTOOL:
        raise Unsupported("promtool isn't installed")
    with (
        ManagedCluster(engine, hosts=1) as managed,
        Cluster(engine, replicas=2, controllers=1, shards=2, resp=True, secure=True) as cluster,
    ):
        managed.init("--replicas", "1")
        backups = f"{managed.path}/backups"
        managed.run("backup", "schedule", "--every", "1h", "--keep", "1", "--to", backups, "--continuous")
        ports = free_ports(len(cluster.nodes))
        for node, port in zip(cluster.nodes, ports, strict=True):
            node.start({"FLOTILLA_SERVER_HTTP_PORT": str(port)})
        cluster.up()
        cluster.run("kv", "put", "k", "v")
        # Some metrics exist only during a migration, and this one cannot finish.
        for node in cluster.group(101):
            node.kill()
        cluster.move(cluster.owners().index(101), 100)

        panels = json.loads((DEPLOY / "grafana/flotilla.json").read_text())["panels"]
        rules = [
            {"record": f"panel{panel['id']}", "expr": target["expr"].replace("$__rate_interval", "1m")}
            for panel in panels
            for target in panel["targets"]
        ]
        files = [Path(cluster.path, "panels.yml"), DEPLOY / "prometheus/alerts.yml"]
        files[0].write_text(json.dumps({"groups": [{"name": "panels", "rules": rules}]}))
        run(PROMTOOL, "check", "rules", *files)
        run(PROMTOOL, "check", "config", "--syntax-only", DEPLOY / "prometheus/prometheus.yml")
        named = {name for file in files for name in re.findall(r"\b(?:flotilla|process)_\w+", file.read_text())}

        curl = ["curl", "-fsS", "--noproxy", "*", "--cacert", f"{cluster.certs}/ca.crt"]
        origins = [f"http://127.0.0.1:{managed.host.http_port}", *(f"https://127.0.0.1:{port}" for port in ports[:3])]

        def complete_pages():
            pages = [run(*curl, f"{origin}/metrics") for origin in origins]
            missing = named - set(re.findall(r"^\w+", "".join(pages), re.M))
            require(not missing, f"no node has {missing}")
            return pages

        for page in wait_for("every named metric", complete_pages, 30):
            run(PROMTOOL, "check", "metrics", input=page)
