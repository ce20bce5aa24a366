"""Uses the installed Python package, in a process without other users of gRPC.

    python_scenarios.py HOST CERTS_DIR PREFIX PASSWORD
"""

import multiprocessing
import os
import signal
import socket
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import flotilla_client as flotilla
from flotilla_client import Client, Entry, Guard, Step, _channels, _requests, _wire

HOST, CERTS, PREFIX, PASSWORD = sys.argv[1:]
ANN = {"ca_file": f"{CERTS}/ca.crt", "cert_file": f"{CERTS}/client.ann.crt", "key_file": f"{CERTS}/client.ann.key"}
client = Client(HOST, timeout=30, **ANN)


def key(name):
    return f"{PREFIX}{name}".encode()


@contextmanager
def raises(kind, text=""):
    try:
        yield
    except kind as error:
        assert text in str(error) and PASSWORD not in traceback.format_exc(), error
    else:
        raise AssertionError(f"no {kind.__name__}")


def operations():
    a, b = key("{t}a"), key("{t}b")
    assert client.get(a) is None and not client.delete(a) and not client.expire(a, 5)
    client.put(a, "1", ttl=90)
    assert client.update(a, lambda old: old + b"0") == b"10" and 0 < client.ttl(a) < 91
    assert client.expire(a, None) and client.ttl(a) is None and client.expire(a, None)
    outcome = client.transact([Step.get(b), Step.add(a, -10), Step.append(b, "xy"), Step.expire(b, 90)])
    assert outcome.results == (None, 0, 2, True), outcome
    assert not client.transact([Step.delete(a)], [Guard.absent(b)])
    assert not client.transact([Step.delete(a), Step.expire(a, 5)])
    with raises(flotilla.RefusedError, "integer"):
        client.transact([Step.delete(a), Step.add(b, 1)])
    assert client.update(a, lambda old: None if old == b"0" else "changed") is None and client.get(a) is None

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: client.update(a, lambda old: str(int(old or 0) + 1)), range(20)))
    assert client.get(a).value == b"20"
    with Client(HOST, timeout=1, **ANN) as hasty, raises(flotilla.ConflictError):
        hasty.update(a, lambda _: str(client.put(a, "other")))

    # The large value ends its page, and exceeds gRPC's default message limit.
    pairs = [(key("scan/0"), bytes(8 << 20)), (key("scan/1"), b""), (key("scan/") + b"\xff", b"x")]
    with client.watch(key("scan/"), prefix=True) as watch:
        for pair in pairs:
            client.put(*pair, ttl=60)
        events = (event for update in watch for event in update.events)
        assert sorted((event.key, event.value) for _, event in zip(pairs, events)) == pairs
    assert [(entry.key, entry.value) for entry in client.scan(key("scan/"))] == pairs
    assert [entry.key for entry in client.scan(key("scan/"), start=pairs[1][0], end=pairs[2][0])] == [pairs[1][0]]


def refusals():
    saved = {name: Path(f"{path}.{os.getpid()}") for name, path in ANN.items()}
    for name, path in saved.items():
        path.write_text(Path(ANN[name]).read_text(), "utf-8-sig", newline="\r\n")
    with Client(HOST, timeout=30, **saved) as other:
        assert other.get(key("none")) is None
    with Client(HOST, ca_file=ANN["ca_file"], user="ann", password=PASSWORD, timeout=30) as other:
        assert other.get(key("none")) is None and PASSWORD not in repr(other)
    with raises(flotilla.RefusedError, "closed"):
        other.get(key("none"))
    with raises(flotilla.AccessDeniedError), Client(HOST, ca_file=ANN["ca_file"], user="x", password=PASSWORD) as other:
        other.put(key("k"), "")
    for forbidden in (client.get, client.delete, client.watch, client.lock):
        with raises(flotilla.AccessDeniedError):
            forbidden("forbidden")
    for size in ((8 << 20) + 1, 40 << 20):
        with raises(flotilla.RefusedError, "bytes"):
            client.put(key("k"), bytes(size))
    for write in (client.put, client.register):
        with raises(flotilla.RefusedError):
            write(key("oversized"), bytes((8 << 20) + 1), ttl=60)
        assert client.get(key("oversized")) is None
    with raises(TypeError, "value"):
        client.put(key("k"), 5)
    with raises(ValueError, "ttl"):
        client.put(key("k"), "", ttl=0)
    for hosts in ("", [], "db1", "db1:70000", f"grpc://ann:{PASSWORD}@db1:5000"):
        with raises(ValueError, "HOST:PORT"):
            Client(hosts)
    with raises(ValueError, "TLS"):
        Client(HOST, user="ann", password=PASSWORD)
    with raises(ValueError, "PEM"):
        Client(HOST, **{**ANN, "key_file": ANN["ca_file"]})
    with socket.socket() as closed, raises(flotilla.UnavailableError):
        closed.bind(("127.0.0.1", 0))
        Client(f"127.0.0.1:{closed.getsockname()[1]}", timeout=1).put("k", "")


def sessions():
    call, add = _channels.Channels.call, [Step.add(key("once"), 1)]

    def lose_first_response(retry):
        attempts = []

        def attempt(channels, host, request, timeout):
            attempts.append(request)
            if len(attempts) > 1:
                return call(channels, host, retry(request), timeout)
            call(channels, host, request, 30)
            raise _channels.Failure(host, "UNAVAILABLE", "the response was lost")
        return mock.patch.object(_channels.Channels, "call", attempt)

    def in_expired_session(encoded):
        request = _wire.Request.FromString(encoded)
        request.session, request.session_end_ms = os.urandom(16), 1
        return request.SerializeToString()

    with lose_first_response(lambda request: request):
        assert client.transact(add).results == (1,)
    with lose_first_response(in_expired_session), raises(flotilla.OutcomeUnknownError):
        client.transact(add)
    for total, hours in ((3, -1), (4, 48)):
        clock = SimpleNamespace(**{**vars(time), "time": lambda: time.time() + hours * 3600})
        with mock.patch.object(_requests, "time", clock), Client(HOST, timeout=30, **ANN) as skewed:
            assert skewed.transact(add).results == (total,)
    with mock.patch.object(_requests, "SESSION_SECONDS", 0), Client(HOST, timeout=30, **ANN) as rotating:
        assert [rotating.transact(add).results[0] for _ in range(2)] == [5, 6]


def locks():
    name = key("lock")
    with client.lock(name, ttl=600) as first:
        for wait in (0, 0.2):
            with raises(flotilla.ConflictError):
                client.lock(name, wait=wait)
    assert not first.held and not client.transact([Step.get(name)], [first.guard])
    for take_away in (client.delete, lambda name: client.expire(name, 0.01), lambda name: client.put(name, "data")):
        with raises(flotilla.LockLostError), client.lock(name, ttl=600, wait=30) as lock:
            take_away(name)
            assert lock.wait_until_lost(30) and lock.fencing_token > first.fencing_token
    with raises(flotilla.RefusedError, "not a lock"):
        client.lock(name)


def signals():
    """Handlers run while the main thread waits in gRPC."""
    def after_a_moment(handler):
        signal.signal(signal.SIGALRM, handler)
        signal.setitimer(signal.ITIMER_REAL, 0.3)

    with raises(KeyboardInterrupt), client.watch(key("quiet")) as watch:
        after_a_moment(signal.default_int_handler)
        list(watch)
    with Client(HOST, timeout=30, **ANN) as other, other.watch(key("quiet")) as watch:
        after_a_moment(lambda *_: other.close())
        list(watch)


def work_in_child(_):
    for _ in range(5):
        client.transact([Step.add(key("forked"), 1)])


def forks():
    watch, children = client.watch(key("forked")), []
    silent = socket.create_server(("127.0.0.1", 0))
    # gRPC's connection attempt outlasts this call, and is still running at the first fork.
    with raises(flotilla.UnavailableError):
        Client(f"127.0.0.1:{silent.getsockname()[1]}", timeout=0.2).get("k")
    with client.lock(key("parent")) as lock, ThreadPoolExecutor(1) as threads:
        busy = threads.submit(lambda: [client.transact([Step.add(key("busy"), 1)]) for _ in range(100)])
        with multiprocessing.get_context("fork").Pool(4) as pool:
            pool.map_async(work_in_child, range(4)).get(60)
        for _ in range(4):
            if pid := os.fork():
                children.append(pid)
                continue
            try:
                signal.signal(signal.SIGALRM, signal.SIG_DFL)
                signal.alarm(60)
                work_in_child(None)
                assert any(update.events for update in watch) and not lock.held
                lock.release()
                client.close()
                os._exit(0)
            finally:
                traceback.print_exc()
                os._exit(1)
        assert [os.waitpid(pid, 0)[1] for pid in children] == [0] * 4
        assert busy.result()[-1].results == (100,) and client.get(key("forked")).value == b"40"
        assert client.transact([Step.get(key("parent"))], [lock.guard])


def versions():
    name = key("version")
    for ttl in (None, 90):
        entry = Entry(name, b"v", client.put(name, "v", ttl))
        assert entry.version and client.get(name) == entry and list(client.scan(name)) == [entry], entry
    with client.lock(key("renewed"), ttl=4) as lock:
        time.sleep(1.5)
        assert client.transact([Step.get(key("renewed"))], [Guard.version(key("renewed"), lock.fencing_token)])


for scenario in (operations, refusals, sessions, locks, signals, forks, versions):
    scenario()
# The process must end although background threads are in gRPC.
client.lock(key("left"))
