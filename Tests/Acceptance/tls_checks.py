"""TLS on every port: other vendors' clients and certificates, bad input, rotation and the roll-out."""

import base64
import hashlib
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

import grpc
import redis

from browser_checks import pages
from checks import check
from docs_checks import code_blocks, run_transcript
from harness import PROGRAM, Cluster, Writers, free_base, free_ports, require, wait_for
from public_interface import MonitoredNode
from rpc import kv_pb2

NODE = "extendedKeyUsage=serverAuth,clientAuth\nsubjectAltName=IP:127.0.0.1"
CLIENT = "extendedKeyUsage=clientAuth"
CA = "basicConstraints=critical,CA:true"
# Python 3.13 trusts only a CA that states its key usage.
STRICT_CA = CA + "\nkeyUsage=keyCertSign"
PLAINTEXT = {"FLOTILLA_CERTS_DIR": ""}


def tool(*words, stdin=""):
    done = subprocess.run([*map(str, words)], input=stdin, capture_output=True, text=True, errors="replace", timeout=60)
    return done.stdout + done.stderr


def require_in(expected, text):
    require(expected in text, f"{expected!r} is not in {text[-700:]!r}")


def issue(stem, name, extensions, issuer=None, days=90, key="ecparam -genkey -name prime256v1", options=()):
    """Writes STEM.crt and STEM.key with openssl. With `days=0`, the certificate has expired on return."""
    Path(f"{stem}.key").write_bytes(subprocess.check_output(["openssl", *key.split()]))
    Path(f"{stem}.ext").write_text(extensions)
    request = tool("openssl", "req", "-new", "-key", f"{stem}.key", "-subj", f"/O=Example/CN={name}")
    signer = ["-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key"] if issuer else ["-signkey", f"{stem}.key"]
    said = tool("openssl", "x509", "-req", *signer, "-days", days, "-extfile", f"{stem}.ext", "-out", f"{stem}.crt",
                *options, stdin=request)
    require(Path(f"{stem}.crt").exists() and Path(f"{stem}.crt").stat().st_size, said)
    if days == 0:
        time.sleep(1)
    return stem


def flags(stem):
    return ["--tls-cert", f"{stem}.crt", "--tls-key", f"{stem}.key"]


def small_cluster(engine, **options):
    cluster = Cluster(engine, groups=(100,), replicas=1, controllers=1, shards=2, resp=True, **options)
    cluster.nodes = [MonitoredNode(node) for node in cluster.nodes]
    return cluster


def curl(certs, url, *options):
    return tool("curl", "-sS", "--noproxy", "*", "--cacert", f"{certs}/ca.crt", "--cert", f"{certs}/client.admin.crt",
                "--key", f"{certs}/client.admin.key", url, *options)


def require_refusal(cluster, cause, *words, env=None):
    """The command's own timeout is longer than the harness waits, so only an immediate failure passes."""
    code, _, error = cluster.cli(*words, "--timeout", "600", env=env)
    require(code in (1, 64), f"{words}: exit {code}: {error}")
    require_in(cause, error)
    require("is a key or a value" not in error, f"an option was taken for a key: {error}")


def wait_closed(connection):
    try:
        while connection.recv(65536):
            pass
    except ConnectionResetError:
        pass


@contextmanager
def running(words, log, ready):
    with open(log, "w") as file:
        process = subprocess.Popen([*map(str, words)], stdin=subprocess.PIPE, stdout=file, stderr=file)
    try:
        wait_for(ready, lambda: ready in Path(log).read_text() or process.poll() is not None, 120)
        require_in(ready, Path(log).read_text())
        yield Path(log).read_text()
    finally:
        process.terminate()
        process.wait(60)


def wait_for_progress(writers):
    before = list(writers.acknowledged)
    wait_for("writes", lambda: any(writers.failed) or all(a > b + 1 for a, b in zip(writers.acknowledged, before)))
    require(not any(writers.failed), f"a write failed: {writers.failed}")


@check(["lmdb"])
def tls_serves_other_clients_with_openssl_certificates(engine):
    """An RSA root in a bundle, a P-384 intermediate, an RSA node and an Ed25519 client, with a BOM and CRLF."""
    with small_cluster(engine, secure=True) as cluster:
        certs = Path(cluster.certs)
        root = issue(certs / "root", "Root", STRICT_CA, key="genrsa 2048")
        middle = issue(certs / "middle", "Middle", STRICT_CA, root, key="ecparam -genkey -name secp384r1")
        issue(certs / "tls", "flotilla-node", NODE, middle, key="genrsa -traditional 2048")
        other = issue(certs / "other", "ann", CLIENT, root, key="genpkey -algorithm ed25519")
        (certs / "node.crt").unlink()
        for parts in (["tls.crt", "middle.crt"], ["ca.crt", "root.crt"], ["tls.key"]):
            text = "".join((certs / part).read_text() for part in parts)
            (certs / parts[0]).write_text(text, "utf-8" if "ca.crt" in parts else "utf-8-sig", newline="\r\n")
        cluster.up()
        [node], ca = cluster.group(100), certs / "ca.crt"
        certificate, key = cluster.client_certificate("admin")
        cluster.run("kv", "put", "k", "stored", *flags(other))
        connect = ["openssl", "s_client", "-connect", node.address, "-CAfile", ca, "-verify_ip", "127.0.0.1"]
        for version in ("-tls1_2", "-tls1_3"):
            said = tool(*connect, version, "-alpn", "h2")
            require_in("ALPN protocol: h2", said)
            require_in("Verification: OK", said)
        require_in("alert protocol version", tool(*connect, "-tls1_1", "-cipher", "DEFAULT@SECLEVEL=0"))
        require_in("stored", tool("redis-cli", "-p", node.resp_port, "--tls", "--cacert", ca, "GET", "k"))
        large = os.urandom(3 << 20)
        with redis.Redis("127.0.0.1", node.resp_port, ssl=True, ssl_ca_certs=ca, ssl_certfile=certificate,
                         ssl_keyfile=key, ssl_check_hostname=True, socket_timeout=60) as client:
            replies = client.pipeline(transaction=False).set("large", large).get("large").get("k").execute()
            require(replies == [True, large, b"stored"], "redis-py read other values")
        credentials = grpc.ssl_channel_credentials(*(Path(path).read_bytes() for path in (ca, key, certificate)))
        with grpc.secure_channel(node.address, credentials) as channel:
            request = kv_pb2.Request(get=kv_pb2.Get(key=b"large")).SerializeToString()
            response = channel.unary_unary("/flotilla.v1.Kv/Call")(request, timeout=60)
            require(kv_pb2.Response.FromString(response).get.value == large, "grpcio read another value")
        end = tool("openssl", "x509", "-in", f"{middle}.crt", "-noout", "-enddate").strip().partition("=")[2]
        require_in(f"certificate_expiry_timestamp_seconds {ssl.cert_time_to_seconds(end)}\n",
                   curl(certs, f"https://127.0.0.1:{node.http_port}/metrics"))
        cluster.run("backup", "create", "--controllers", cluster.endpoints, "--out", f"{cluster.path}/backup")
        cluster.run("snapshot", "save", "--endpoint", node.address, "--out", f"{cluster.path}/snapshot")
        cluster.run("group", "check")


@check(["lmdb"], waits=True)
def tls_failures_name_their_cause(engine):
    with small_cluster(engine, secure=True).up() as cluster, small_cluster(engine).up() as plain:
        [node], certs = cluster.group(100), Path(cluster.certs)
        ca = certs / "ca"
        ports = [int(node.address.split(":")[1]), node.resp_port, node.http_port]
        stalled = [socket.create_connection(("127.0.0.1", port), timeout=40) for port in ports]
        for connection in stalled[1:]:
            connection.sendall(b"\x16\x03\x01")

        foreign = issue(certs / "foreign", "Foreign", CA)
        bad_servers = {
            "expired on": issue(certs / "expired", "flotilla-node", NODE, ca, days=0),
            "not valid for the host 127.0.0.1": issue(certs / "host", "flotilla-node", NODE + "0", ca),
            "not signed by a CA": issue(certs / "stranger", "flotilla-node", NODE, foreign),
        }
        for cause, stem in bad_servers.items():
            address = f"127.0.0.1:{free_ports(1)[0]}"
            server = ["openssl", "s_server", "-accept", address, "-cert", f"{stem}.crt", "-key", f"{stem}.key"]
            with running(server, f"{stem}.log", "ACCEPT"):
                require_refusal(cluster, cause, "kv", "put", "k", "v", "--endpoints", address)
        for cause, options in [
            *((cause, flags(stem)) for cause, stem in bad_servers.items()),
            ("does not match", ["--tls-key", f"{foreign}.key"]),
            ("not a node certificate", flags(issue(certs / "named", "flotilla-node", CLIENT, ca))),
            ("not a node certificate", flags(issue(certs / "web", "www", NODE, ca))),
        ]:
            require_in(cause, cluster.cli(*node.arguments(), *options)[2])

        for words in (["kv", "put", "k", "v"], ["controller", "status"], ["group", "status", "--node", node.address]):
            require_refusal(cluster, "requires TLS", *words, env=PLAINTEXT)
            require_refusal(cluster, "does not trust the CA", *words, *flags(certs / "stranger"))
        require_refusal(cluster, "needs TLS", "kv", "get", "k", env={**PLAINTEXT, "FLOTILLA_PASSWORD": "secret"})
        require_refusal(cluster, "User ann needs", "kv", "get", "k", "--user", "ann")
        require_refusal(plain, "does not use TLS", "kv", "get", "k", "--certs-dir", cluster.certs)
        require_in("requires TLS", tool("redis-cli", "-p", node.resp_port, "SET", "k", "v"))
        require_in("requires TLS", curl(certs, f"http://127.0.0.1:{node.http_port}/metrics"))
        expired = ["-cert", certs / "expired.crt", "-key", certs / "expired.key"]
        require_in("certificate expired", tool("openssl", "s_client", "-tls1_2", "-connect", node.address, *expired))
        for port in (plain.group(100)[0].resp_port, plain.group(100)[0].http_port):
            require_in("wrong version number", tool("openssl", "s_client", "-connect", f"127.0.0.1:{port}"))
        require(cluster.get("k") is None, "a refused write was executed")

        require_refusal(cluster, "does not use TLS", "controller", "join", f"101={plain.group(100)[0].address}")
        require_refusal(plain, "requires TLS", "group", "member", "add", "1", node.address, "--gid", "100")
        require_refusal(plain, "requires TLS", "controller", "join", f"101={node.address}")
        require_in("requires TLS", plain.group(0)[0].log_text())

        # The controller accepts the client, and only the group refuses it.
        plain.node_options = cluster.node_options
        plain.group(100)[0].kill()
        plain.start()
        require_refusal(plain, "requires TLS", "kv", "put", "k", "v")
        require_in("does not use TLS", plain.group(100)[0].log_text())
        for connection in stalled:
            wait_closed(connection)


@check(["lmdb"])
def tls_rotation_migration_and_leader_kill_lose_nothing(engine):
    with Cluster(engine, controllers=1, shards=2, resp=["--resp-proxy"], secure=True).up() as cluster:
        certs, old = Path(cluster.certs), f"{cluster.path}/old"
        shutil.copytree(certs, old)

        @contextmanager
        def all_nodes_log(text):
            before = {node: node.log_text().count(text) for node in cluster.nodes}
            yield
            wait_for(text, lambda: all(node.log_text().count(text) > count for node, count in before.items()))

        context = ssl.create_default_context(cafile=certs / "ca.crt")
        kept = context.wrap_socket(socket.create_connection(("127.0.0.1", cluster.group(101)[0].resp_port), 60),
                                   server_hostname="127.0.0.1")
        with Writers(cluster, count=4, rest=0.05) as writers:
            wait_for_progress(writers)
            with all_nodes_log("reloaded"):
                for node in cluster.nodes:
                    node.signal(signal.SIGHUP)
            with all_nodes_log("trusted CAs: 2"):
                cluster.run("cert", "create-ca", "--rotate")
            with all_nodes_log("keeping the previous TLS certificates: the key"):
                shutil.copy(certs / "ca.key", certs / "node.key")
            cluster.run("kv", "put", "k", "v")
            with all_nodes_log("reloaded"):
                cluster.run("cert", "create-client", "admin", "--overwrite")
                cluster.run("cert", "create-node", "127.0.0.1", "--overwrite")
            with all_nodes_log("trusted CAs: 1"):
                cluster.run("cert", "retire-ca")
            for shard, gid in enumerate(cluster.owners()):
                cluster.move(shard, 201 - gid)
            cluster.leader(100).kill()
            cluster.start()
            cluster.wait_settled(120)
            wait_for_progress(writers)
        writers.verify()
        cluster.wait_replicas_agree(100)
        kept.sendall(b"EXISTS k writer0 writer1 writer2 writer3\r\n")
        require_in(":5", kept.recv(500).decode())
        require_refusal(cluster, "not signed by a CA", "kv", "get", "k", "--certs-dir", old)
        require_refusal(cluster, "does not trust the CA", "kv", "get", "k", *flags(f"{old}/client.admin"))


@check(["lmdb"], slow="it restarts every node three times")
def tls_rolls_out_without_downtime(engine):
    with Cluster(engine, groups=(100,), controllers=1, shards=2).up() as cluster:
        cluster.create_certificates()
        for mode in ("allow", "prefer", "require"):
            cluster.node_options = ["--certs-dir", cluster.certs, "--tls-mode", mode]
            with Writers(cluster, count=1, rest=0.05) as writers:
                for node in cluster.nodes:
                    node.kill(signal.SIGTERM)
                    node.start()
                    wait_for_progress(writers)
            cluster.client_environment = {"FLOTILLA_CERTS_DIR": cluster.certs}
            writers.verify()
            cluster.run("kv", "delete", "writer0")
            cluster.wait_replicas_agree(100)
        require_refusal(cluster, "requires TLS", "kv", "get", "k", env=PLAINTEXT)


@contextmanager
def secure_local_cluster(engine):
    with tempfile.TemporaryDirectory(prefix="flotilla-accept-") as directory:
        data = Path(directory, "ann's data")
        certs = data / "certs"
        local = [PROGRAM, "local", "--secure", "--resp", "--groups", 1, "--replicas", 1, "--controllers", 1, "--shards",
                 2, "--engine", engine, "--data-dir", data, "--base-port", free_base(1, 51), "--dashboard-port", 0]
        with running(local, f"{directory}/log", "dashboard: https") as output:
            yield certs, output


@check(["lmdb"])
def tls_local_cluster_prints_working_commands(engine):
    with secure_local_cluster(engine) as (certs, output):
        export, client, url = (re.search(f"{start}.*", output)[0] for start in ("export ", "redis-cli ", "https:"))
        require_in("Lisbon", tool("bash", "-ec", f"{export}; {PROGRAM} kv put city Lisbon; {client} GET city"))
        modes = {path.name: path.stat().st_mode & 0o777 for path in certs.glob("*.key")}
        require(modes == dict.fromkeys(["ca.key", "node.key", "client.admin.key"], 0o600), f"modes: {modes}")
        listed = json.loads(tool(PROGRAM, "cert", "list", "--certs-dir", certs, "-w", "json"))
        require([row["kind"] for row in listed] == ["ca", "client", "node"], f"cert list: {listed}")
        require_in("already has a CA", tool(PROGRAM, "cert", "create-ca", "--certs-dir", certs))
        require_in("reserved", tool(PROGRAM, "cert", "create-client", "flotilla-node", "--certs-dir", certs))
        require_in("unauthenticated", curl(certs, url))
        require((certs / "admin.password").stat().st_mode & 0o777 == 0o600, "the password file is readable")
        require_in("<html", curl(certs, url, "-u", "admin:" + (certs / "admin.password").read_text().strip()))


@check(["lmdb"], slow="it runs in a browser")
def tls_browser_connects_to_the_local_dashboard(engine):
    with secure_local_cluster(engine) as (certs, output):
        url = re.search("https:.*", output)[0]
        key = subprocess.check_output(["openssl", "pkey", "-in", certs / "node.key", "-pubout", "-outform", "DER"])
        pin = base64.b64encode(hashlib.sha256(key).digest()).decode()
        with pages()[0].Browser(flags=[f"--ignore-certificate-errors-spki-list={pin}"]) as browser:
            # A login prompt also proves the handshake.
            error = browser.call("Page.navigate", url=url).get("errorText", "")
            require(error in ("", "net::ERR_INVALID_AUTH_CREDENTIALS"), f"the browser reports {error}")


@check(["rocksdb"])
def docs_security_commands_run(engine):
    run_transcript(code_blocks("docs/operations/security.md", "console"))
