"""Certificates that expire on a running node, and files with which a node could not restart."""

import http.client
import shutil
import ssl
import time
from pathlib import Path

from auth_cluster import AuthCluster
from checks import check
from harness import require, wait_for
from public_interface import MonitoredNode
from tls_checks import require_in, tool


class NodeWithOwnFiles(MonitoredNode):
    def __init__(self, node):
        super().__init__(node)
        self.files = Path(self.directory + "-files")
        self.restore_files()

    def restore_files(self):
        shutil.copytree(self.cluster.certs, self.files, dirs_exist_ok=True)
        (self.files / "password").write_text("secret\n")
        password = f"resp-password-file: {self.files}/password\n" if self.gid else ""
        (self.files / "node.yaml").write_text(f"certs-dir: {self.files}\n{password}")

    def arguments(self, engine=None):
        return [*super().arguments(engine), "--config", str(self.files / "node.yaml")]

    def expire(self, name, seconds):
        """Reissues node.crt or ca.crt with the same key and an early expiry."""
        stem, ca = self.files / name, self.files / "ca"
        (self.files / "index").write_text("")
        (self.files / "ca.cnf").write_text(
            f"[ca]\ndefault_ca=own\n[own]\ndatabase={self.files}/index\nnew_certs_dir={self.files}\nrand_serial=yes\n"
            "default_md=sha256\ncopy_extensions=copyall\npolicy=any\n[any]\ncommonName=supplied\n")
        request = tool("openssl", "x509", "-x509toreq", "-copy_extensions", "copyall", "-in", f"{stem}.crt",
                       "-signkey", f"{stem}.key")
        start, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + shift)) for shift in (-3600, seconds))
        said = tool("openssl", "ca", "-batch", "-notext", "-preserveDN", "-config", f"{ca}.cnf", "-cert", f"{ca}.crt",
                    "-keyfile", f"{ca}.key", "-startdate", start, "-enddate", end, "-in", "/dev/stdin",
                    "-out", f"{stem}.new", stdin=request)
        require(Path(f"{stem}.new").exists(), said)
        Path(f"{stem}.new").rename(f"{stem}.crt")

    def readiness(self):
        """Like a Kubernetes probe, it does not verify the certificate."""
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection("127.0.0.1", self.http_port, context=context, timeout=30)
        connection.request("GET", "/readyz")
        response = connection.getresponse()
        return response.status, response.read().decode()


def cluster_with_own_files(engine):
    cluster = AuthCluster(engine, replicas=3, resp=True)
    cluster.node_options, cluster.nodes = [], [NodeWithOwnFiles(node) for node in cluster.nodes]
    return cluster.up()


def require_must_run(node, cause):
    code, out, _ = node.cluster.cli("health", "--can-stop", node.address)
    require(code == 1, f"exit {code}: {out}")
    require_in(cause, out.decode().splitlines()[-1])


def expire_on_leader(cluster, name):
    node = cluster.leader(100)
    node.expire(name, seconds=4)
    wait_for("failed readiness", lambda: node.readiness()[0] == 503, 20, 0.3)
    require_in("expired", node.readiness()[1])
    require(cluster.leader(100) is not node, "the node still leads")
    cluster.run("kv", "put", name, "v")
    require_must_run(node, "restart")
    node.restore_files()
    wait_for("recovery", lambda: cluster.cli("health", "--can-stop", node.address)[0] == cluster.cli("health")[0] == 0)


@check(["lmdb"], waits=True)
def leader_with_an_expired_certificate_or_ca_hands_over(engine):
    with cluster_with_own_files(engine) as cluster:
        expire_on_leader(cluster, "node")
        expire_on_leader(cluster, "ca")


@check(["lmdb"])
def health_warns_early_and_checks_the_files_for_a_restart(engine):
    with cluster_with_own_files(engine) as cluster:
        node = cluster.group(100)[0]
        wait_for("health", lambda: cluster.cli("health")[0] == 0)
        for name in ["node.key", "ca.crt", "password", "node.yaml"]:
            (node.files / name).write_text("\nbroken")
            require_must_run(node, name)
            node.restore_files()
        node.expire("node", seconds=600)
        wait_for("a warning", lambda: b"node.crt expires on" in cluster.run("health"))
        report = cluster.json("health", "--can-stop", node.address)
        subjects = [warning["subject"] for warning in report["warnings"] if warning["kind"] != "diskFilling"]
        require(report["healthy"] and subjects == ["controller", f"{node.address} (group 100)"], f"{report}")
