"""Freezing the processes that a check started."""

import os
import signal
import time
from contextlib import suppress
from pathlib import Path

STOP_TIMEOUT_SECONDS = 60


def has_stopped(pid):
    """True if the process has stopped or exited. Once one thread has stopped, no other returns from the kernel."""
    states = set()
    with suppress(FileNotFoundError, ProcessLookupError):
        for thread in os.listdir(f"/proc/{pid}/task"):
            with suppress(FileNotFoundError, ProcessLookupError):
                states.add(Path(f"/proc/{pid}/task/{thread}/stat").read_bytes().rpartition(b")")[2].split()[0])
    return b"T" in states or states <= {b"Z", b"X"}


def freeze(*pids):
    """Sends SIGSTOP, and waits until the processes have stopped.

    The signal takes effect when one thread is scheduled to receive it. Until then, the others serve requests.
    """
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    deadline = time.monotonic() + STOP_TIMEOUT_SECONDS
    for pid in pids:
        while not has_stopped(pid):
            if time.monotonic() > deadline:
                raise TimeoutError(f"process {pid} still runs {STOP_TIMEOUT_SECONDS} s after SIGSTOP")
            time.sleep(0.001)
