"""Named hosts on a private bridge with their own DNS server. Nothing here has a route to the outside.

The calling process moves into new namespaces and becomes the operator's workstation.
"""

import ctypes
import os
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

from harness import Unsupported, own_mounts, require

TOOLS = Path(__file__).parent / "host_tools"
SUBNET = "192.0.2"
CLONE_NEWNET = 0x40000000

# A host's changes to the system directories go to its own overlay. Its init reaps orphans.
BOOT = f"""
set -e
for name in etc usr var; do
  mkdir -p $name $name.work
  mount -t overlay overlay -o lowerdir=/$name,upperdir=$PWD/$name,workdir=$PWD/$name.work /$name
done
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/lib/apt/lists
rm -f /etc/resolv.conf /var/lib/man-db/auto-update
cp ../resolv.conf /etc/
cp '{TOOLS}/systemctl' /usr/local/sbin/
ip link set lo up
echo booted
trap 'exit 0' TERM
sleep infinity & wait
"""


def shell(script):
    subprocess.run(["bash", "-euc", script], check=True)


class HostNetwork:
    def __init__(self):
        if os.geteuid() != 0:
            raise Unsupported("installing packages on test hosts needs root")
        own_mounts()
        if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
            raise Unsupported("network namespaces are not available")
        self.path = Path(tempfile.mkdtemp(prefix="flotilla-accept-"))
        self.hosts, self.records, self.last_number = {}, {}, 1
        shell(f"""
            mount -t tmpfs tmpfs {self.path}
            echo nameserver {SUBNET}.1 >{self.path}/resolv.conf
            mount --bind {self.path}/resolv.conf /etc/resolv.conf
            ip link set lo up
            ip link add lan address 02:00:00:00:00:01 up type bridge
            ip address add {SUBNET}.1/24 dev lan""")
        self.environment = {"PATH": f"{TOOLS}:/usr/sbin:/usr/bin:/sbin:/bin", "TEST_HOSTS": str(self.path)}
        self.dns = socket.socket(type=socket.SOCK_DGRAM)
        self.dns.bind((f"{SUBNET}.1", 53))
        threading.Thread(target=self.serve_dns, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        for name in list(self.hosts):
            self.destroy(name)
        if kind:
            for log in sorted(self.path.glob("*/var/log/flotilla*.log")):
                print("---", log.relative_to(self.path), *log.read_text().splitlines()[-4:], sep="\n", file=sys.stderr)
        shell(f"umount --lazy {self.path}; rmdir {self.path}")

    def serve_dns(self):
        """Queries for a name without a record time out."""
        while True:
            query, client = self.dns.recvfrom(512)
            question = query[12 : query.index(0, 12) + 5]
            if address := self.records.get(question[1 : 1 + question[0]].decode()):
                wants_ipv4 = question[-4:-2] == b"\0\1"
                answer = struct.pack(">3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(address) if wants_ipv4 else b""
                self.dns.sendto(query[:2] + struct.pack(">5H", 0x8580, 1, wants_ipv4, 0, 0) + question + answer, client)

    def create(self, name):
        process = subprocess.Popen(
            ["unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child", "bash", "-c", BOOT],
            cwd=tempfile.mkdtemp(prefix=f"{name}-", dir=self.path),
            stdout=subprocess.PIPE,
        )
        require(process.stdout.readline() == b"booted\n", f"{name} did not boot")
        init = int(subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(process.pid)]))
        (self.path / f"{name}.pid").write_text(str(init))
        self.hosts[name] = (process, init)
        shell(f"ip link add {name} up type veth peer name eth0 netns {init}")
        self.connect(name)

    def ssh(self, name, command):
        return subprocess.check_output([TOOLS / "ssh", name, command], env=self.environment, text=True, timeout=120)

    def connect(self, name):
        """Always with a new IP address."""
        self.last_number += 1
        address = f"{SUBNET}.{self.last_number}"
        self.ssh(name, f"ip address flush dev eth0 && ip address add {address}/24 dev eth0 && ip link set eth0 up")
        shell(f"ip link set {name} master lan")
        self.records[name] = address

    def disconnect(self, name):
        """As after a power cut, the other hosts receive no FIN or RST."""
        shell(f"ip link set {name} nomaster")

    def destroy(self, name):
        shell(f"ip link delete {name}")
        process, init = self.hosts.pop(name)
        # When init exits, the kernel sends SIGKILL to the rest of the host.
        os.kill(init, signal.SIGTERM)
        process.wait(timeout=60)
