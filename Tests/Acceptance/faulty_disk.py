"""Slow and stalled syncs for a cluster's processes."""

import fcntl
import os
import tempfile
from contextlib import ExitStack, contextmanager

from harness import preloaded

# A stalled sync must block in the kernel, as a real one does. Polling would use the writer thread's CPU time, which a
# leader counts as progress.
SYNC = """
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <unistd.h>
static int delayed(long call, int file) {
    int delay = atoi(getenv("SYNC_DELAY_MS"));
    if (delay) usleep(delay * 1000);
    char path[4096];
    snprintf(path, sizeof path, "%s/%d.stall", getenv("STALL_DIRECTORY"), getpid());
    int lock = open(path, O_RDONLY | O_CLOEXEC);
    if (lock >= 0) {
        while (flock(lock, LOCK_SH) != 0 && errno == EINTR) {}
        close(lock);
    }
    return syscall(call, file);
}
int fsync(int file) { return delayed(SYS_fsync, file); }
int fdatasync(int file) { return delayed(SYS_fdatasync, file); }
"""


def faulty_disk(cluster, delay_ms=0):
    """The environment of processes whose syncs take `delay_ms` longer, and block during `stalled`."""
    return preloaded(cluster.path, SYNC) | {"STALL_DIRECTORY": cluster.path, "SYNC_DELAY_MS": str(delay_ms)}


@contextmanager
def stalled(cluster, *replicas):
    """Blocks the replicas' syncs. They share one lock, so their stalls begin and end together."""
    with tempfile.NamedTemporaryFile(dir=cluster.path) as lock, ExitStack() as links:
        for replica in replicas:
            path = os.path.join(cluster.path, f"{replica.pid}.stall")
            os.link(lock.name, path)
            links.callback(os.remove, path)
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            yield
        finally:
            fcntl.flock(lock, fcntl.LOCK_UN)
