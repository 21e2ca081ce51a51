"""`etcdctl`, `logs`, the lock and the installed package, on real nodes."""

import json
import re
import signal
import subprocess
import sys
import time
from datetime import UTC, datetime

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from etcdctl_remote.plan.journal import operator
from tests import exit_codes
from tests.cluster import drive, saved_cluster, terminal

pytestmark = pytest.mark.cluster


# -- etcdctl and logs ----------------------------------------------------------------------


@pytest.mark.preinstalled
def test_etcdctl_passes_everything_on(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    assert drive.must(lab3, "etcdctl", "-c", "put k 'a  $HOME `id` \"b\"; exit 9'").out == "OK\n"
    assert drive.get(lab3.nodes[2], "k") == 'a  $HOME `id` "b"; exit 9'
    value = drive.must(lab3, "etcdctl", "-c", "get k --print-value-only", "--node", "n3").out
    assert value == 'a  $HOME `id` "b"; exit 9\n'
    listed = json.loads(drive.must(lab3, "etcdctl", "--node", "n2", "-c", "endpoint status -w json").out)
    assert listed[0]["Endpoint"] == f"https://{lab3.nodes[1].address}:2379"

    # etcdctl's own errors keep their exit code.
    for wrong in (
        "nonsense",
        "get",
        "endpoint health --endpoints=https://127.0.0.1:1 --command-timeout=300ms",
    ):
        direct_code = execute(lab3.nodes[0], f"etcdctl.sh {wrong} >/dev/null 2>&1; echo $?").strip()
        done = drive.run(lab3, "etcdctl", "-c", wrong)
        assert (str(done.code), done.out) == (direct_code, ""), done
        assert direct_code != "0"
        assert "rror" in done.err  # "Error" or "error"

    # Mistakes in the task's own flags.
    for words in ([], ["-c", ""], ["-c", "get 'a"], ["-c", "get a", "--node", "n9"]):
        done = drive.run(lab3, "etcdctl", *words)
        assert (done.code, done.out) == (exit_codes.USAGE, ""), done

    execute(lab3.nodes[0], "printf 'a\\033]0;title\\007b' | etcdctl.sh put odd")
    get_odd = ("etcdctl", "-c", "get odd --print-value-only")
    assert drive.must(lab3, *get_odd).out == "a\x1b]0;title\x07b\n"
    # On a terminal, the escape sequence that would set the window's title is removed.
    assert terminal.run(lab3, *get_odd).out.splitlines()[-1] == "ab"

    # Output arrives at once, and Ctrl-C also ends etcdctl on the node.
    watch = drive.start(lab3, "etcdctl", "-c", "watch k --rev=1", "--node", "n1")
    assert watch.stdout
    assert [watch.stdout.readline() for _ in range(2)] == ["PUT\n", "k\n"]
    assert is_watching(lab3)
    assert drive.interrupt(watch).code == exit_codes.INTERRUPTED
    deadline = time.monotonic() + 5
    while is_watching(lab3):
        assert time.monotonic() < deadline


def is_watching(lab: Lab) -> bool:
    """Whether the test's `watch k --rev=1` runs on the first node."""
    words = execute(lab.nodes[0], "cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\\0' '\\n' || :")
    return "--rev=1" in words.splitlines()


@pytest.mark.preinstalled
def test_logs_of_all_nodes_are_merged_in_time_order(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    lines = drive.must(lab3, "logs", "--lines", "60").out.splitlines()
    # An entry begins with `TIME NODE | `. Its further lines are indented.
    entries = [re.match(r"(\S+Z) (n[123]) +\| ", line) for line in lines if not line.startswith(" ")]
    assert all(entries), lines
    times_and_nodes = [(entry[1], entry[2]) for entry in entries if entry]
    assert len(times_and_nodes) == 180  # 60 lines of each of three nodes
    assert [at for at, _ in times_and_nodes] == sorted(at for at, _ in times_and_nodes)
    nodes = [node for _, node in times_and_nodes]
    assert set(nodes) == {"n1", "n2", "n3"}
    assert nodes != sorted(nodes), "one node after the other is not merged"

    n2_lines = drive.must(lab3, "logs", "--node", "n2", "--lines", "5").out.splitlines()
    assert len(n2_lines) == 5
    assert all(" n2 | " in line for line in n2_lines)
    assert drive.run(lab3, "logs", "--node", "n9").code == exit_codes.USAGE

    # `--follow` shows the last line of each node, and then new lines.
    follow = drive.start(lab3, "logs", "--follow", "--lines", "1", program=drive.HIGH_PRIORITY)
    assert follow.stdout
    nodes_seen: set[str] = set()
    while nodes_seen != {"n1", "n2", "n3"}:
        nodes_seen |= set(re.findall(r"^\S+Z (n[123]) +\| ", follow.stdout.readline()))
        assert follow.poll() is None
    execute(lab3.nodes[1], "etcdctl.sh defrag")
    deadline = time.monotonic() + 20
    while "defragment" not in (line := follow.stdout.readline()):
        assert time.monotonic() < deadline
        assert follow.poll() is None
    assert " n2 | " in line
    done = drive.interrupt(follow)
    assert done.code == exit_codes.INTERRUPTED
    assert done.seconds < 1


# -- two operators -----------------------------------------------------------------------


def test_second_run_is_refused_with_the_holder_of_the_lock(lab3: Lab) -> None:
    began = datetime.now(UTC).replace(microsecond=0)
    first = drive.start(lab3, "deploy", "-y")
    drive.await_event(lab3, first, "step", "install")
    drive.suspend(first)
    paused_at = datetime.now(UTC)
    try:
        second = drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", codes="locked")
        # `drive.ERROR` is the set of keys that every error has in JSON.
        assert second.json().keys() == drive.ERROR
        drive.assert_line(second, operator(), "deploy")
        since = re.search(r"\d{4}-\d\d-\d\dT[\d:+-]+\d", second.out)[0]
        assert began <= datetime.fromisoformat(since) <= paused_at
        assert drive.run(lab3, "stop", "--confirm", lab3.name).code == exit_codes.REFUSED
        # `plan` only reads, so it runs despite the lock.
        assert drive.run(lab3, "plan").code == exit_codes.CHANGES, "who only looks needs no lock"
    finally:
        first.send_signal(signal.SIGKILL)
        first.wait()
    drive.deploy(lab3)
    drive.assert_converged(lab3)
    assert drive.leftovers(lab3) == []


# -- the package ---------------------------------------------------------------------------


def test_an_installed_package_is_complete(lab3: Lab, tmp_path_factory: pytest.TempPathFactory) -> None:
    folder = tmp_path_factory.mktemp("wheel")
    pip = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check"]
    build = [*pip, "wheel", "--no-deps", "--no-build-isolation", "-w", str(folder), str(drive.ROOT)]
    subprocess.run(build, check=True, capture_output=True, text=True)
    (wheel,) = folder.glob("etcdctl_remote-*.whl")

    # Install the wheel into an environment of its own.
    venv = folder / "env"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(venv)], check=True)
    python = venv / "bin/python"
    program = venv / "bin/etcdctl-remote"
    install = [*pip, "--python", str(python), "install", "--no-deps", "--no-index", str(wheel)]
    subprocess.run(install, check=True, capture_output=True, text=True)
    # Its dependencies are borrowed from the environment that runs the tests, to be quick.
    (site,) = venv.glob("lib/python*/site-packages")
    (site / "borrowed.pth").write_text(f"{drive.site_packages()}\n", encoding="utf-8")

    def run(*words: str) -> subprocess.CompletedProcess[str]:
        clean = {"PATH": "/usr/bin:/bin", "HOME": str(folder)}
        return subprocess.run(
            [str(program), *words], capture_output=True, text=True, cwd=folder, env=clean, check=False
        )

    show_module_path = [str(python), "-c", "import etcdctl_remote; print(etcdctl_remote.__file__)"]
    module_path = subprocess.run(
        show_module_path, capture_output=True, text=True, cwd=folder, check=True
    ).stdout
    assert module_path.startswith(str(venv))

    assert run("--version").stdout.startswith("etcdctl-remote ")
    listed = run("--list").stdout
    for task in ("init", "check", "plan", "deploy", "health", "status", "etcdctl", "logs", "lab.up"):
        assert task in listed

    written = run("init", "--cluster", "demo", "--node", "n1=10.0.0.11", "--node", "n2=10.0.0.12")
    assert written.returncode == 0, written
    assert (folder / "inventory.yaml").exists()
    again = run("init", "--cluster", "demo", "--node", "n1=10.0.0.11")
    assert again.returncode == exit_codes.USAGE
    assert "\nnodes:" in run("help", "every-key").stdout
    assert json.loads(run("init", "--schema").stdout)["type"] == "object"

    planned = run("plan", "-i", str(lab3.inventory))
    assert planned.returncode == exit_codes.CHANGES, planned
    assert "+ExecStart=/usr/local/bin/etcd" in planned.stdout
    for task in (("deploy", "-y"), ("backup",), ("status",)):  # the last two need their features' own scripts
        done = run(*task, "-i", str(lab3.inventory))
        assert done.returncode == 0, done
    assert run("deploy", "--frobnicate").returncode == exit_codes.USAGE
