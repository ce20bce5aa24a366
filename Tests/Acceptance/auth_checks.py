"""Passwords, revocation, outages, backups and the dashboard login."""

import base64
import queue
import shutil
from pathlib import Path

import redis

from auth_cluster import PASSWORD, AuthCluster, Redis, SecureHosts, basic
from browser_checks import pages
from checks import check
from harness import Writers, require, wait_for
from managed_cluster import one_host
from restore_checks import restore
from rpc import kv_pb2

KIM = {"FLOTILLA_USER": "kim", "FLOTILLA_PASSWORD": PASSWORD}
GET = {"get": {"key": b"a/1"}}


def require_replies(replies, *expected):
    """Errors are compared by their first word."""
    require(
        [reply.split()[0] if isinstance(reply, str) else reply for reply in replies] == list(expected), f"{replies}"
    )


@check(["rocksdb"], waits=True)
def auth_passwords_revocation_and_audit(engine):
    cluster = SecureHosts(engine, mode="proxy")
    Path(cluster.path, "shared").write_text("shared-secret\n")
    cluster.node_options += ["--resp-password-file", f"{cluster.path}/shared"]
    with cluster.up():
        node = cluster.host
        cluster.refuses("needs an admin", "auth", "enable")
        cluster.add_user("kim", "--read-write", "a/", password=PASSWORD)
        cluster.add_user("default", "--read", "a/")
        cluster.enable()
        cluster.refuses("last admin", "user", "remove", "admin")

        cluster.run("kv", "put", "a/1", "v", env=KIM)
        cluster.refuses('may not write the key "b"', "kv", "put", "b", "v", env=KIM)
        cluster.refuses("needs the admin permission", "user", "grant", "kim", "admin", env=KIM)
        cluster.refuses("needs the monitor permission", "group", "status", env=KIM)
        cluster.refuses("wrong user name or password", "kv", "get", "a/1", env={**KIM, "FLOTILLA_PASSWORD": "guess"})
        cluster.refuses("not a valid name", "role", "add", "x\nforged")
        require(cluster.kv("admin", login=basic("kim", "guess"), **GET)[0] == "UNAUTHENTICATED", "the certificate won")
        require(
            cluster.kv("anonymous", login=basic("kim"), put={"key": b"a/big", "value": bytes(3 << 20)})[0] == "OK",
            "large put",
        )
        stock = redis.Redis(
            "127.0.0.1", node.resp_port, username="kim", password=PASSWORD, ssl=True, ssl_ca_certs=cluster.ca
        )
        require(stock.acl_whoami() == "kim", "ACL WHOAMI")

        client = Redis(cluster, "anonymous")
        require_replies(
            client.pipeline(
                ("GET", "a/1"),
                ("AUTH", "kim", "guess"),
                ("AUTH", "x\nforged", "x"),
                ("AUTH", "shared-secret"),
                ("GET", "a/1"),
                ("SET", "a/2", 1),
                ("AUTH", "kim", PASSWORD),
                ("DEL", "a/1", "b"),
                ("MULTI",),
                ("SET", "a/2", 1),
                ("GET", "b"),
                ("EXEC",),
                ("GET", "b"),
                ("INCR", "a/2"),
                ("RESET",),
                ("GET", "a/1"),
            ),
            "NOAUTH",
            "WRONGPASS",
            "WRONGPASS",
            b"OK",
            b"v",
            "NOPERM",
            b"OK",
            "NOPERM",
            b"OK",
            b"QUEUED",
            "NOPERM",
            "EXECABORT",
            "NOPERM",
            1,
            b"RESET",
            "NOAUTH",
        )
        require(b"proto" in client("HELLO", 2, "AUTH", "kim", PASSWORD), "HELLO AUTH")
        require(b"user kim on %R~a/* %W~a/*" in Redis(cluster, "admin")("ACL", "LIST"), "ACL LIST")

        requests = queue.Queue()
        stream = cluster.channel("anonymous", node).stream_stream("/flotilla.v1.Kv/Session")(
            iter(requests.get, None), metadata=[("authorization", basic("kim"))], timeout=120
        )

        def open_connections_get(redis_reply, grpc_error):
            require_replies([client("GET", "a/1")], redis_reply)
            requests.put(kv_pb2.SessionRequest(requests=[GET]).SerializeToString())
            error = kv_pb2.SessionResponse.FromString(next(stream)).responses[0].error.message
            require(error.split(":")[0] == grpc_error, error)

        open_connections_get(b"v", "")
        # Opened last, so that the other connections are past their login timeout before the password changes.
        idle = [cluster.connect("anonymous", port) for port in (node.resp_port, node.address.split(":")[1])]
        for connection in idle:
            while connection.recv(4096):
                pass
        open_connections_get(b"v", "")
        cluster.run("role", "revoke", "kim-role", "--read", "a/")
        open_connections_get("NOPERM", "permission denied")
        # The documented recovery of a lost password.
        certificate, key = cluster.files("node")
        cluster.run(
            "user",
            "passwd",
            "kim",
            "--new-password-file",
            "/dev/stdin",
            "--tls-cert",
            certificate,
            "--tls-key",
            key,
            stdin=b"second-secret",
        )
        open_connections_get("NOAUTH", "authentication failed")
        requests.put(None)
        require(
            cluster.kv("anonymous", login=basic("kim"), **GET)[0] == "UNAUTHENTICATED", "the old password is cached"
        )
        require_replies([client("AUTH", "kim", "second-secret")], b"OK")

        call = cluster.channel("anonymous", node).unary_unary("/flotilla.v1.Auth/WhoAmI")
        guesses = [
            call.future(b"", timeout=60, metadata=[("authorization", basic("kim", f"guess{n}"))]) for n in range(20)
        ]
        require(any("too many failed logins" in guess.details() for guess in guesses), "guesses are not limited")

        text = str(Redis(cluster, "admin")("SLOWLOG", "GET", -1))
        for stopped in node.stop():
            text += cluster.run("snapshot", "log", stopped).decode()
        text += node.log_text()
        for line in [
            'event=admin user="admin" address=127.0.0.1 action="Auth/Change" request="auth enable" result="ok"',
            'event=admin user="(node)"',
            'action="Hosts/Initialize"',
            'action="acl|list"',
            'event=denied user="kim"',
            'event=login-failed user="kim"',
            "changeAuth",
            "storePolicy",
        ]:
            require(line in text, f"{line} is not logged")
        for secret in [
            "horse",
            "-secret",
            "guess",
            "\nforged",
            basic("kim"),
            base64.b64encode(PASSWORD.encode()).decode(),
        ]:
            require(secret not in text, f"{secret!r} is logged")


@check(["mixed"])
def auth_holds_without_the_controller(engine):
    with AuthCluster(engine, replicas=3).up() as cluster:
        controller, *members = cluster.nodes
        late = members[2]
        # A group without any stored policy must also come back.
        for node in cluster.nodes:
            node.kill()
        for node in members:
            node.start()
        wait_for("an open group", lambda: any(cluster.kv("admin", node, **GET)[0] == "OK" for node in members))
        controller.start()
        cluster.add_user("kim", "--read", "a/")
        late.kill()
        cluster.leader(100)
        cluster.refuses(late.address, "auth", "enable")
        cluster.run("user", "add", "admin", "--role", "admin", "--no-password")
        cluster.run("auth", "enable", "--force")
        for node in cluster.nodes:
            node.kill()

        # Its own copy says that authentication is off.
        late.start()
        code, message = cluster.call("anonymous", late, "Status/Node")
        require(code == "UNAVAILABLE" and "users and roles" in message, f"an outdated node responded with {code}")
        members[0].start()
        running = [members[0], late]

        def is_enforced():
            codes = [cluster.kv("anonymous", node, **GET)[0] for node in running]
            assert "OK" not in codes, "an anonymous read succeeded"
            return set(codes) == {"UNAUTHENTICATED"} and any(
                cluster.kv("kim", node, **GET)[0] == "OK" for node in running
            )

        wait_for("the group to enforce its stored rules", is_enforced)

        # A node that missed the push, and has no leader, polls the controller.
        for node in running:
            node.kill()
        controller.start()
        cluster.run("user", "remove", "kim")
        late.start()
        wait_for("the revocation", lambda: cluster.call("kim", late, "Auth/WhoAmI")[0] == "UNAUTHENTICATED")


@check(["rocksdb"])
def auth_covers_new_groups_and_restored_backups(engine):
    with AuthCluster(engine) as old, AuthCluster(engine) as new:
        controller, node = old.nodes
        controller.start()
        old.add_user("kim", "--read-write", "a/", password=PASSWORD)
        old.enable()
        controller.kill()
        node.start()
        require(old.call("anonymous", node, "Status/Node")[0] == "UNAVAILABLE", "a new group is open")
        old.up()
        old.run("kv", "put", "a/1", "v", env=KIM)
        backup = ["backup", "create", "--controllers", old.endpoints, "--out", f"{old.path}/backup"]
        old.refuses("permission denied", *backup, env=KIM)
        old.run(*backup)
        code, out, error = restore(backup[-1], f"{new.path}/restored", new, engine)
        require(code == 0 and "--certs-dir" in out.decode() + error, error)
        for directory in Path(new.path, "restored").iterdir():
            shutil.move(directory, new.path)
        new.nodes[1].start()
        wait_for("the restored user", lambda: new.kv("anonymous", login=basic("kim"), **GET)[0] == "OK")
        require(new.kv("anonymous", **GET)[0] == "UNAUTHENTICATED", "the restored group is open")
        new.refuses("needs TLS", *[word for word in new.nodes[0].arguments() if word not in new.node_options])
        new.start()
        require(new.json("user", "list") == old.json("user", "list"), "the users differ")
        new.run("auth", "disable")
        require(new.kv("anonymous", **GET)[0] == "OK", "authentication is still on")


@check(["rocksdb"])
def auth_is_enabled_under_load_and_survives_a_migration(engine):
    with SecureHosts(engine, 2, replicas=1, shards=2) as cluster:
        cluster.up()
        cluster.add_user("kim", "--read-write", "writer", password=PASSWORD)
        admin = dict(cluster.client_environment)
        cluster.client_environment |= KIM
        with Writers(cluster, count=4, rest=0.02) as writers:
            cluster.client_environment = admin

            def wait_for_writes():
                before = max(writers.acknowledged)
                wait_for("writes", lambda: any(writers.failed) or min(writers.acknowledged) > before)

            wait_for_writes()
            cluster.enable()
            for shard in (0, 1):
                cluster.move(shard, 101)
            cluster.wait_settled()
            cluster.group(101)[0].crash()
            cluster.start()
            wait_for_writes()
        writers.verify()


@check(["rocksdb"])
def auth_needs_tls(engine):
    with one_host(engine).up() as cluster:
        code, _, error = cluster.cli("user", "add", "admin", "--no-password")
        require(code == 1 and "need TLS" in error, error)


@check(["rocksdb"])
def auth_dashboard_acts_as_the_logged_in_user(engine):
    with SecureHosts(engine, shards=1, mode="proxy", flags=["--allow-actions"]).up() as cluster:
        cluster.put_many([("a/1", "visible"), ("hidden", "x")])
        for name, *permissions in [("kim", "--monitor", "--read", "a/"), ("app", "--read", "a/"), ("root", "--admin")]:
            cluster.add_user(name, *permissions, password=PASSWORD)
        cluster.enable()
        port = cluster.host.http_port

        def get(user, path, body=None):
            return cluster.https("anonymous", port, path, user and basic(user), body)

        def is_hot():
            Redis(cluster, "admin").pipeline(*[("GET", "hidden")] * 500)
            return b"hidden" in get("root", "/api/metrics").read()

        wait_for("a hot key", is_hot)
        stream = get("kim", "/api/stream")
        seen = [
            get("kim", "/api/metrics").read(),
            get("kim", "/api/dashboard").read(),
            stream.readline() + stream.readline(),
        ]
        require(all(b"hotKeys" in body and b"hidden" not in body for body in seen), "a hot key is visible")

        views = "dashboard topology metrics moves events history stream shards/0/content".split()
        views.append("plan?join=7=127.0.0.1:1")
        for path, body, expected in [
            ("/healthz", None, [200] * 5),
            ("/", None, [401, 401, 403, 200, 200]),
            *[(f"/api/{view}", None, [401, 401, 403, 200, 200]) for view in views],
            *[(f"/api/keys/{read}", None, [401, 401, 200, 200, 200]) for read in ("get?key=a/1", "scan?prefix=a/")],
            *[(f"/api/keys/{read}", None, [401, 401, 403, 403, 200]) for read in ("get?key=hidden", "scan")],
            ("/api/keys/scan?pattern=a/*&type=string", None, [401, 401, 200, 200, 200]),
            ("/api/keys/scan?pattern=*", None, [401, 401, 403, 403, 200]),
            ("/api/keys/items?key=hidden", None, [401, 401, 403, 403, 404]),
            ("/api/session", None, [401, 401, 200, 200, 200]),
            ("/api/actions/move", '{"shardId": 0, "groupId": 100}', [401, 401, 403, 403, 202]),
        ]:
            statuses = [get(user, path, body).status for user in (None, "nobody", "app", "kim", "root")]
            require(statuses == expected, f"{path}: {statuses}")
        cluster.host.wait_for_log('user="root" address=127.0.0.1 action="Controller/Move"')

        cluster.run("role", "revoke", "kim-role", "--monitor")
        wait_for("the stream to end", lambda: not [stream.readline() for _ in range(30)][-1], 20)


@check(["lmdb"], slow="it runs in a browser")
def auth_browser_logs_in_once(engine):
    with SecureHosts(engine).up() as cluster:
        cluster.run("kv", "put", "a/1", "visible")
        cluster.add_user("kim", "--monitor", "--read", "a/", password=PASSWORD)
        cluster.enable()
        port = cluster.host.http_port
        cdp, page = pages()
        with cdp.Browser() as browser:
            browser.call("Security.setIgnoreCertificateErrors", ignore=True)
            browser.log_in("kim", PASSWORD)
            page.open_page(browser, f"https://127.0.0.1:{port}/", "keys?prefix=a/")
            browser.evaluate("document.getElementById('prefix').form.requestSubmit()")
            page.has(browser, "#panel", "visible", 30)
            require(browser.login_prompts == 1, f"{browser.login_prompts} login prompts")


@check(["lmdb"])
def auth_passwords_are_restricted_and_revoked_before_auth_enable(engine):
    cluster = SecureHosts(engine, mode="proxy")
    Path(cluster.path, "shared").write_text("shared-secret\n")
    cluster.node_options += ["--resp-password-file", f"{cluster.path}/shared"]
    with cluster.up():
        cluster.add_user("kim", "--read", "", "--write", "{a}own", password=PASSWORD)
        kim = Redis(cluster, "anonymous")
        require_replies(kim.pipeline(("AUTH", "kim", PASSWORD), ("SET", "a", 1)), b"OK", "NOPERM")
        kim("EVAL", "redis.call('SET', 'a', 1)", 1, "{a}own")
        require_replies(kim.pipeline(("GET", "a"), ("SET", "{a}own", 1)), None, b"OK")
        cluster.refuses("needs the admin permission", "user", "grant", "kim", "admin", env=KIM)

        cluster.add_user("default", "--read-write", "")
        client = Redis(cluster, "anonymous")
        require_replies(client.pipeline(("AUTH", "shared-secret"), ("SET", "a", 1)), b"OK", b"OK")
        cluster.run("user", "passwd", "default", "--new-password-file", "/dev/stdin", stdin=b"new-secret\n")
        attempts = [("GET", "a"), ("AUTH", "shared-secret"), ("AUTH", "new-secret"), ("GET", "a")]
        require_replies(client.pipeline(*attempts), "NOAUTH", "WRONGPASS", b"OK", b"1")
        cluster.enable()
        require_replies(Redis(cluster, "anonymous").pipeline(*attempts), "NOAUTH", "WRONGPASS", b"OK", b"1")
