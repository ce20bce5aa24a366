"""A host that resumes from a pause executes nothing for clients that have given up meanwhile."""

import os
import signal
import socket
import time
from contextlib import suppress

import grpc

from auth_cluster import SecureHosts
from checks import check
from freezing import freeze
from gateway_checks import expect
from harness import require, wait_for
from managed_cluster import one_host
from readiness_checks import frozen
from redis_checks import Line
from rpc import kv_pb2

PAUSE_SECONDS = 2.5


def give_up(line, *words):
    line.send(*words)
    line.file.close()
    line.socket.close()


def writable(line):
    wait_for("a write", lambda: line.ask("SET", "probe", 1) == b"+OK")


@check(["rocksdb"], waits=True)
def paused_host_drops_the_writes_of_closed_clients(engine):
    with one_host(engine).up() as cluster:
        port = cluster.host.resp_port
        closing, half, waiting, forwarded = (Line(port) for _ in range(4))
        for line in (closing, half, waiting, forwarded):
            writable(line)
        cluster.host.replica(100).signal(signal.SIGSTOP)
        forwarded.send("INCR", "m")
        time.sleep(0.1)
        with frozen([cluster.host]):
            give_up(closing, "SET", "late:socket", 1)
            for number in range(500):
                give_up(Line(port), "SET", f"late:backlog{number}", 1)
            half.send("SET", "late:half", 1)
            half.socket.shutdown(socket.SHUT_WR)
            waiting.send("INCR", "n")
            time.sleep(PAUSE_SECONDS)
        expect((waiting.answer(), forwarded.answer()), (b":1", b":1"))
        writable(waiting)
        expect(waiting.ask("KEYS", "late:*"), ("*",))
        require(half.answer().startswith(b"-TRYAGAIN the server was paused"), "the half-closed client has no error")

        give_up(Line(port), "INCR", "n")
        wait_for("the write before a close", lambda: waiting.ask("GET", "n") == b"$2", 10)

        # The gateway keeps running, and repeats the write.
        replica = cluster.host.replica(100)
        replica.signal(signal.SIGSTOP)
        timing_out = Line(port)
        timing_out.send("SET", "late:replica", 1)
        waiting.send("EVAL", "return redis.call('INCR', 'n')", 0)
        time.sleep(0.3)
        give_up(timing_out, "SET", "late:queue", 1)
        time.sleep(PAUSE_SECONDS)
        replica.signal(signal.SIGCONT)
        expect(waiting.answer(), b":3")
        # Longer than the gateway waits between two attempts.
        time.sleep(0.3)
        expect(waiting.ask("KEYS", "late:*"), ("*",))


@check(["rocksdb"], waits=True)
def paused_host_drops_the_rest_of_a_flush(engine):
    """The keys of database 1 are read after the settling. The replica's pauses are too short for it to notice."""
    with one_host(engine, flags=["--resp-flush"]).up() as cluster:
        flushing, other = Line(cluster.host.resp_port), Line(cluster.host.resp_port)
        expect(other.ask("SELECT", 1), b"+OK")
        writable(other)
        replica = cluster.host.replica(100)
        replica.signal(signal.SIGSTOP)
        flushing.send("FLUSHALL")
        time.sleep(0.1)
        freeze(cluster.host.pid)
        try:
            replica.signal(signal.SIGCONT)
            flushing.socket.shutdown(socket.SHUT_WR)
            time.sleep(PAUSE_SECONDS)
            replica.signal(signal.SIGSTOP)
        finally:
            os.kill(cluster.host.pid, signal.SIGCONT)
        expect(other.ask("PING"), b"+PONG")
        replica.signal(signal.SIGCONT)
        require(flushing.answer().startswith(b"-"), "the flush has succeeded")
        expect(other.ask("GET", "probe"), b"$1")


@check(["rocksdb"], waits=True)
def paused_host_drops_cancelled_calls_and_closed_tls_clients(engine):
    with SecureHosts(engine).up() as cluster:
        host = cluster.host
        closing, waiting = (Line(host.resp_port, tls=cluster.context("admin")) for _ in range(2))
        for line in (closing, waiting):
            writable(line)
        expect(cluster.kv("admin", host, put={"key": b"k", "value": b"first"})[0], "OK")
        call = cluster.channel("admin", host).unary_unary("/flotilla.v1.Kv/Call")
        with frozen([host]):
            give_up(closing, "SET", "late", 1)
            waiting.send("INCR", "n")
            # So large a request is served as soon as it is read, before the cancellation behind it.
            for size in (4, 100_000):
                with suppress(grpc.RpcError):
                    call(kv_pb2.Request(put={"key": b"k", "value": b"l" * size}).SerializeToString(), timeout=0.3)
            time.sleep(PAUSE_SECONDS - 0.6)
        expect(waiting.answer(), b":1")
        writable(waiting)
        expect((cluster.run("kv", "get", "k").strip()[:9], waiting.ask("EXISTS", "late")), (b"first", b":0"))
