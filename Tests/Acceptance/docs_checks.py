"""Checks the manual's links, reference pages and example commands."""

import re
import shlex
import subprocess
import tempfile
from pathlib import Path

from checks import check
from harness import PROGRAM, ROOT, require

REPOSITORY = Path(ROOT)
FENCED_BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```", re.DOTALL | re.MULTILINE)

PRELUDE = """
set -euo pipefail
ip link set lo up
# Outgoing connections must not take the hosts' fixed ports, which lie in the ephemeral range.
echo 50051-51150 >/proc/sys/net/ipv4/ip_local_reserved_ports
PATH=$PWD/output:$PATH
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
trap 'exit 143' TERM
wait_until_ready() {
  until grep -qs -e '^ready:' -e ' started: gRPC' "$1"; do
    kill -0 $! || { cat "$1"; exit 1; }
    sleep 0.2
  done
}
"""


def prose(page: Path) -> str:
    return FENCED_BLOCK.sub("", page.read_text())


def code_blocks(page: str, language: str) -> str:
    blocks = FENCED_BLOCK.findall((REPOSITORY / page).read_text())
    text = "".join(body for kind, body in blocks if kind == language)
    require(text, f"{page} has no {language} blocks")
    return text


def readme_section(heading: str) -> str:
    text = (REPOSITORY / "README.md").read_text().partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    require(text, f"README.md has no section {heading!r}")
    return text


def anchors(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.*)", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", text.lower()).replace(" ", "-") for text in headings}


def run_transcript(transcript: str) -> None:
    """Runs each `$ ` line in one shell, and compares its output if the page shows any.

    The pages use fixed ports, so the shell gets its own network namespace.
    """
    script = [PRELUDE]
    for number, step in enumerate(("\n" + transcript).split("\n$ ")[1:]):
        command, _, expected = step.rstrip("\n").partition("\n")
        output = f"step{number}.out"
        script.append(f"echo {shlex.quote('$ ' + command)}")
        if command.endswith("&"):
            script += [f"{command[:-1]} >{output} 2>&1 &", f"wait_until_ready {output}"]
        else:
            script.append(f"{{ {command}\n}} >{output}")
        if expected:
            script.append(f"diff - {output} <<<{shlex.quote(expected)}")
    with tempfile.TemporaryDirectory(prefix="flotilla-accept-") as directory:
        Path(directory, "output").symlink_to(Path(PROGRAM).parent)
        isolated = ["timeout", "400", "unshare", "--net", "--map-root-user"]
        done = subprocess.run(
            [*isolated, "bash", "-c", "\n".join(script)],
            cwd=directory,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
    require(done.returncode == 0, f"exit {done.returncode}: {done.stdout[-1000:]}")


@check(["rocksdb"])
def docs_links_resolve(engine: str) -> None:
    """External URLs are not fetched."""
    broken = []
    for pattern in ("*.md", "docs/**/*.md", "Examples/*/*.md", "clients/*/*.md", "Sources/**/*.md"):
        for page in REPOSITORY.glob(pattern):
            for link in re.findall(r"\]\((?!https?:)([^)\s]+)\)", prose(page)):
                path, _, anchor = link.partition("#")
                target = page.parent / path if path else page
                if not target.exists() or (anchor and anchor not in anchors(target)):
                    broken.append(f"{page.relative_to(REPOSITORY)}: {link}")
    for source in REPOSITORY.glob("Sources/**/*.swift"):
        for path in re.findall(r"(?<!/)docs/[\w/-]+\.md", source.read_text()):
            if not (REPOSITORY / path).exists():
                broken.append(f"{source.relative_to(REPOSITORY)}: {path}")
    require(not broken, f"broken links: {'; '.join(broken)}")


@check(["rocksdb"])
def docs_cli_reference_matches_parser(engine: str) -> None:
    generated = subprocess.check_output([REPOSITORY / "scripts/generate", "cli-reference", PROGRAM])
    require(
        generated == (REPOSITORY / "docs/reference/cli.md").read_bytes(),
        "the page is outdated; run scripts/generate cli-reference > docs/reference/cli.md",
    )


@check(["rocksdb"])
def docs_cli_reference_tells_inverted_flags_apart(engine: str) -> None:
    pairs = 0
    for section in (REPOSITORY / "docs/reference/cli.md").read_text().split("\n#"):
        flags = dict(re.findall(r"^- `--([\w-]+)`: (.*)", section, re.MULTILINE))
        for name, text in flags.items():
            if inverted := flags.get(f"no-{name}"):
                pairs += 1
                require(inverted.split(".")[0] != text.split(".")[0], f"--no-{name} is described like --{name}")
    require(pairs, "the page has no inverted flags")


@check(["rocksdb"])
def docs_name_release_commits_only_in_upgrade_table(engine: str) -> None:
    commits = re.findall(r"\| ([0-9a-f]{7}) \|", (REPOSITORY / "docs/upgrading.md").read_text())
    require(commits, "the upgrade table has no commits")
    pages = [*REPOSITORY.glob("*.md"), *REPOSITORY.glob("docs/**/*.md")]
    for commit in commits:
        uses = [page.name for page in pages for _ in re.findall(commit, page.read_text())]
        require(uses == ["upgrading.md"], f"{commit} appears in {uses}; name the release by its version")


@check(["rocksdb"])
def readme_commands_dashboard_and_getting_started_run_in_sequence(engine: str) -> None:
    dashboard = re.findall(r"<(http://localhost:\d+)>", readme_section("Dashboard"))[0]
    fetch = "python3 -c 'import sys, urllib.request as web; print(web.urlopen(sys.argv[1]).read().decode())'"
    run_transcript(
        code_blocks("README.md", "console").replace("locate hello", "locate hello | grep group\ngroup:  101")
        + "$ flotilla kv locate hello | grep group\ngroup:  100\n"
        + f"$ {fetch} {dashboard} | grep '<title>'\n"
        + f"$ until {fetch} {dashboard}/api/hosts | grep lmdb; do sleep 0.5; done\n"
        + code_blocks("docs/guides/redis.md", "console")
        + code_blocks("INSTALL.md", "console"))


@check(["rocksdb"])
def readme_cluster_starts_with_certificates(engine: str) -> None:
    """Each machine is a working directory, and has a loopback address instead of its name."""
    section = re.sub(r"\bdb(\d)", r"127.0.0.\1", readme_section("Run a cluster"))
    certificates, (start, init) = (body.splitlines() for _, body in FENCED_BLOCK.findall(section))
    steps = [
        'scp() { mkdir -p "machines/${3%:*}"; cp "$1" "$2" "machines/${3/://}"; }',
        'hostname() { basename "$PWD"; }',
        *certificates,
        *(f"(cd machines/127.0.0.{number}; exec {start}) &" for number in (1, 2, 3)),
        init,
        "flotilla kv put hello world --endpoints 127.0.0.2:5000 --certs-dir certs\nOK",
        "flotilla kv get hello --endpoints 127.0.0.3:5000 --certs-dir certs\nworld",
    ]
    run_transcript("".join(f"$ {step}\n" for step in steps))


@check(["rocksdb"])
def docs_eraft_quick_start_matches_its_test(engine: str) -> None:
    script = (REPOSITORY / "Tests/Acceptance/quickstart.sh").read_text()
    commands = code_blocks("docs/guides/eraft-quick-start.md", "sh").splitlines()
    untested = [command for command in commands if command not in script]
    require(not untested, f"quickstart.sh does not run {untested}")
