"""Go's gRPC as a client, by way of grpcurl. Debian has no package of it, so only the full run needs it."""

import base64
import json
import os
import shutil
import subprocess

from checks import check
from harness import ROOT, Cluster, Unsupported, require, wait_for

GRPCURL = shutil.which("grpcurl") or shutil.which("grpcurl", path=os.path.join(ROOT, ".build-grpcurl/bin"))


def text(content):
    """Bytes as protobuf's JSON has them."""
    return base64.b64encode(content).decode()


def call(address, method, *messages):
    """The answers, and what is said of the call's status."""
    done = subprocess.run(
        [GRPCURL, "-plaintext", "-max-time", "30", "-import-path", os.path.join(ROOT, "Proto"), "-proto", "flotilla/v1/kv.proto",
         "-d", "@", address, f"flotilla.v1.Kv/{method}"],
        input="\n".join(map(json.dumps, messages)), capture_output=True, text=True, timeout=60)
    answers, rest = [], done.stdout.strip()
    while rest:
        answer, end = json.JSONDecoder().raw_decode(rest)
        answers.append(answer)
        rest = rest[end:].lstrip()
    return answers, done.stderr


@check(["rocksdb"])
def grpcurl_calls_and_keeps_a_session(engine):
    if not GRPCURL:
        raise Unsupported("grpcurl isn't installed; put it or micromamba in PATH and run scripts/bootstrap --full")
    with Cluster(engine, groups=(100,), controllers=1, shards=2).up() as cluster:
        # Longer than a frame and than a first window.
        value = os.urandom(200_000)
        put = {"put": {"key": text(b"go"), "value": text(value)}}
        wait_for("a put", lambda: call(cluster.leader(100).address, "Call", put)[0])
        require(cluster.run("kv", "get", "go") == value + b"\n", "the value differs")

        def session():
            frames = [{"requests": [{"id": number, "get": {"key": text(b"go")}} for number in numbers]} for numbers in ([1, 2], [3])]
            answers, _ = call(cluster.leader(100).address, "Session", *frames)
            found = {row["id"]: row.get("get", {}).get("value") for answer in answers for row in answer["responses"]}
            return found == dict.fromkeys("123", text(value))
        wait_for("the answers of a session", session)
        wait_for("an error as a status", lambda: "InvalidArgument" in call(cluster.leader(100).address, "Call", {"get": {}})[1])
        # Without .proto files, grpcurl uses reflection.
        health = subprocess.check_output([GRPCURL, "-plaintext", cluster.endpoints, "grpc.health.v1.Health/Check"], timeout=60)
        require(b'"SERVING"' in health, health)
