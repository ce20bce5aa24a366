"""The test runner passes only if every selected check ran."""

import os
import resource
import subprocess

from checks import check
from harness import ROOT, require

QUICK = "newer_archive_format_is_refused"


def require_result(code, text, *arguments, **options):
    command = [os.path.join(ROOT, "scripts/accept"), *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, **options)
    require(done.returncode == code and text in done.stdout + done.stderr, str(done))


@check(["all"])
def runner_fails_when_a_selected_check_does_not_run(_):
    require_result(1, "did not start", "--within", "0", QUICK)
    require_result(64, "no check is named like mistyped", QUICK, "mistyped")
    require_result(64, "leaves out every check", "--standard", QUICK, "sidekiq")
    require_result(1, "cannot run here", "a_node_survives_more_idle_connections",
                   preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256)))
