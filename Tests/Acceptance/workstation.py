"""A client's machine in its own network namespace. Nothing here has a route to the outside."""

import contextlib
import ctypes
import os
import selectors
import socket
import subprocess
import threading

from harness import Unsupported, own_mounts

CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None)
SERVER, CLIENT = "192.0.2.1", "192.0.2.2"


def ip(command):
    subprocess.run(["ip", *command.split()], check=True)


def own_network():
    """Moves the calling thread to a new network namespace, and returns a descriptor of it."""
    if LIBC.unshare(CLONE_NEWNET) != 0:
        raise Unsupported("network namespaces are not available")
    ip("link set lo up")
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


class Workstation:
    """The caller becomes the server machine. A link joins its address SERVER and the workstation's CLIENT."""

    def __init__(self):
        own_mounts()
        self.namespace = own_network()
        self.servers = own_network()
        ip(f"link add lan up type veth peer name eth0 netns /proc/{os.getpid()}/fd/{self.namespace}")
        ip(f"address add {SERVER}/24 dev lan")
        with self.entered():
            ip(f"address add {CLIENT}/24 dev eth0")
            ip("link set eth0 up")

    @contextlib.contextmanager
    def entered(self):
        """Sockets and processes that the block creates are on the workstation."""
        if LIBC.setns(self.namespace, CLONE_NEWNET) != 0:
            raise Unsupported("cannot enter a network namespace")
        try:
            yield
        finally:
            LIBC.setns(self.servers, CLONE_NEWNET)

    def drop(self, first, last):
        """Drops all packets from these server ports. Requests on open connections still arrive."""
        ip(f"rule add to {CLIENT} ipproto tcp sport {first}-{last} blackhole")

    def forward(self, address, port):
        """Like `ssh -L`: the workstation's `address` leads to a loopback port of the server machine."""
        with self.entered():
            listener = socket.create_server(address)

        def copy(near):
            with near, selectors.DefaultSelector() as ready, contextlib.suppress(OSError):
                with socket.create_connection(("127.0.0.1", port)) as far:
                    for source, sink in ((near, far), (far, near)):
                        source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                        ready.register(source, selectors.EVENT_READ, sink)
                    while (key := ready.select()[0][0]) and (data := key.fileobj.recv(1 << 16)):
                        key.data.sendall(data)

        def accept():
            while True:
                threading.Thread(target=copy, args=(listener.accept()[0],), daemon=True).start()

        threading.Thread(target=accept, daemon=True).start()
        return f"{address[0]}:{address[1]}"
