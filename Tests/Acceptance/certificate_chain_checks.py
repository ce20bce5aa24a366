"""Certificate chains of external CAs, and the credentials that earlier releases wrote."""

import shutil
import socket
import ssl
import subprocess
from pathlib import Path

from auth_cluster import PASSWORD, AuthCluster, Redis
from checks import check
from cluster_fixtures import STORE
from harness import require, wait_for
from tls_checks import CA, CLIENT, NODE, STRICT_CA, flags, issue, require_in, require_refusal, small_cluster, tool

CONSTRAINED = CA + "\nnameConstraints=critical,permitted;IP:127.0.0.0/255.0.0.0,permitted;DNS:example.com"
PSS = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:max"]


def concatenate(target, *stems):
    Path(f"{target}.crt").write_text("".join(Path(f"{stem}.crt").read_text() for stem in stems))


def create_ca(kind, certs):
    """Writes ca.crt and ca.key, and returns the issuer of leaf certificates."""
    ca = certs / "ca"
    if kind == "intermediate":
        return issue(ca, "Middle", CA, issue(certs / "root", "Root", CA))
    if kind == "pss-signature":
        return issue(ca, "Root", CA, key="genrsa 2048", options=PSS)
    if kind == "pss-key":
        return issue(ca, "Root", CA, key="genpkey -quiet -algorithm rsa-pss")
    if kind == "name-constraints":
        return issue(ca, "Root", CONSTRAINED)
    expired = issue(certs / "expired", "Root", CA, days=0)
    renewed = issue(certs / "renewed", "Root", CA, key=f"pkey -in {expired}.key")
    concatenate(ca, expired, renewed)
    shutil.copy(f"{renewed}.key", f"{ca}.key")
    return renewed


@check(["intermediate", "pss-signature", "pss-key", "name-constraints", "renewed-root"])
def tls_accepts_valid_chains(kind):
    with AuthCluster("lmdb", resp=True) as cluster:
        certs = Path(cluster.certs)
        issuer, options = create_ca(kind, certs), PSS if kind == "pss-signature" else []
        issue(certs / "node", "flotilla-node", NODE, issuer, options=options)
        issue(certs / "client.admin", "admin", CLIENT, issuer, options=options)
        cluster.run(*cluster.nodes[0].arguments(), "--check-config")
        cluster.up().enable()
        cluster.add_user("ann.lee", "--read", "")
        cluster.run("kv", "put", "k", "v")
        cluster.run("cert", "create-client", "ann.lee")
        require(cluster.run("kv", "get", "k", "--user", "ann.lee") == b"v\n", "the issued certificate can't read")
        cluster.refuses("permission denied", "kv", "put", "k", "w", "--user", "ann.lee")
        forged = issue(certs / "forged", "admin", CLIENT, issue(certs / "foreign", "Foreign", CA))
        require_refusal(cluster, "does not trust the CA", "kv", "get", "k", *flags(forged))
        server = issue(certs / "server", "admin", "extendedKeyUsage=serverAuth", issuer, options=options)
        require_refusal(cluster, "not valid for clientAuth", "kv", "get", "k", *flags(server))
        require_in("not valid for clientAuth", cluster.nodes[0].log_text())


def send_with_handshake(cluster, request, closes):
    """Sends the handshake's last message and a request in one write. Returns the first reply."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    session = cluster.context("admin").wrap_bio(incoming, outgoing, server_hostname="127.0.0.1")
    with socket.create_connection(("127.0.0.1", cluster.nodes[1].resp_port), 20) as connection:

        def complete(operation):
            for _ in range(100):
                try:
                    return operation()
                except ssl.SSLWantReadError:
                    if outgoing.pending:
                        connection.sendall(outgoing.read())
                    incoming.write(connection.recv(65536))
            return None

        complete(session.do_handshake)
        session.write(request)
        connection.sendall(outgoing.read(), socket.MSG_MORE if closes else 0)
        if closes:
            connection.shutdown(socket.SHUT_WR)
        return complete(session.read)


@check(["lmdb"])
def tls_serves_requests_that_arrive_with_the_handshake(engine):
    with AuthCluster(engine, resp=True) as cluster:
        issue(Path(cluster.certs, "ca"), "Root", STRICT_CA)
        cluster.run("cert", "create-node", "127.0.0.1", "--overwrite")
        cluster.run("cert", "create-client", "admin", "--overwrite")
        cluster.up()
        for size in (1, 200_000):
            request = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n" % (size, b"v" * size)
            require(send_with_handshake(cluster, request, closes=False) == b"+OK\r\n", f"no reply for {size} bytes")
        send_with_handshake(cluster, b"SET k last\r\n", closes=True)
        wait_for("the write before the close", lambda: cluster.get("k") == "last", 10)


@check(["lmdb"])
def tls_refuses_invalid_chains_with_their_cause(engine):
    with small_cluster(engine, secure=True) as cluster:
        certs = Path(cluster.certs)
        ca = issue(certs / "ca", "Root", CONSTRAINED, key="genrsa 2048")

        def require_cause(cause, extensions=NODE, issuer=ca, **options):
            node = issue(certs / "node", "flotilla-node", extensions, issuer, **options)
            concatenate(node, node, issuer)
            require_in(cause, cluster.cli(*cluster.nodes[0].arguments())[2])

        require_cause("name constraints", NODE + ",DNS:example.org")
        require_cause("name constraints", NODE + ",IP:192.0.2.1")
        require_cause("not valid for the host 127.0.0.1", NODE + "0")
        require_cause("too weak", options=["-md5"])
        require_cause("critical extension", NODE + "\n1.2.3.4=critical,ASN1:NULL")
        require_cause("RSA-PSS", key="genpkey -quiet -algorithm rsa-pss")
        middle = certs / "middle"
        require_cause("invalid CA: certificate has expired", issuer=issue(middle, "Middle", CA, ca, days=0))
        require_cause("invalid CA", issuer=issue(middle, "Middle", "basicConstraints=CA:false", ca))
        for present, absent in (("clientAuth", "serverAuth"), ("serverAuth", "clientAuth")):
            issue(middle, "Middle", f"{CA}\nextendedKeyUsage={present}", ca)
            require_cause(f"not valid for {absent}", issuer=middle)
        require_in("name constraints", cluster.cli("cert", "create-node", "example.org", "--out", f"{certs}/out")[2])
        require(not (certs / "out").exists(), "create-node wrote a certificate that nodes refuse")
        require_cause("invalid CA", issuer=issue(ca, "Root", "basicConstraints=critical,CA:false"))


@check(["lmdb"])
def tls_created_certificates_are_valid_for_openssl_and_underscore_hosts(engine):
    with small_cluster(engine, secure=True) as cluster:
        certs = cluster.certs
        cluster.run("cert", "create-node", "db_1", "::1", "--overwrite")
        verify = ["openssl", "verify", "-x509_strict", "-CAfile", f"{certs}/ca.crt", "-purpose"]
        require_in(": OK", tool(*verify, "sslserver", "-verify_ip", "::1", f"{certs}/node.crt"))
        require_in(": OK", tool(*verify, "sslclient", f"{certs}/client.admin.crt"))
        serve = ["controller", "serve", "--id", "0", "--db", f"{cluster.path}/db", "--listen", cluster.endpoints,
                 "--certs-dir", certs, "--check-config", "--cluster"]
        cluster.run(*serve, "db_1:5000")
        require_in("not valid for the host db_2; it names db_1, ::1", cluster.cli(*serve, "db_2:5000")[2])


@check(["lmdb"])
def auth_accepts_released_certificates_and_password_hashes(engine):
    with AuthCluster(engine, resp=True) as cluster:
        subprocess.run(["tar", "-xzf", STORE / "credentials-1/credentials.tar.gz", "-C", cluster.path], check=True)
        cluster.run("snapshot", "restore", "--from", f"{cluster.path}/backup", "--out", f"{cluster.path}/restored",
                    "--engine", engine, "--controllers", cluster.endpoints,
                    "--group", f"100={cluster.nodes[1].address}")
        for directory in Path(cluster.path, "restored").iterdir():
            shutil.move(directory, cluster.path)
        cluster.start()
        cluster.ready()
        client = Redis(cluster, "anonymous")
        require_in("WRONGPASS", client("AUTH", "kim", PASSWORD + "x"))
        require(client.pipeline(("AUTH", "kim", PASSWORD), ("GET", "k")) == [b"OK", b"v"], "the stored hash failed")
        # This build issues kim's certificate with the recorded CA key.
        require(Redis(cluster, "kim")("ACL", "WHOAMI") == b"kim", "the new certificate identifies another user")
