"""Hosts that have uutils and sudo-rs in the place of GNU coreutils and sudo."""

import sys
from pathlib import Path

import pytest

from etcdctl_remote.features.lab import engine, image
from etcdctl_remote.features.lab.access import give_password
from etcdctl_remote.features.lab.hosts import CAPABILITIES, execute
from tests.cluster import drive, terminal

pytestmark = pytest.mark.cluster

ROOT = Path(__file__).parents[3]


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("os", image.UUTILS)
def test_the_tests_of_the_scripts_pass(os):
    """The unit tests of the hosts' scripts run in a container of the nodes' image, with this machine's Python mounted."""
    if sys.base_prefix == "/usr":
        pytest.skip("the system's own Python cannot be mounted into another system")
    container = engine.connect().containers.run(
        image.ensure(os),
        [
            sys.executable,
            "-m",
            "pytest",
            "-q",
            "--tb=short",
            "-pno:cacheprovider",
            "-mruns",  # only the tests that run scripts for hosts
            "-kdash",  # and only under dash
            # Only the files that use the shell helpers.
            *(
                str(path)
                for path in sorted(ROOT.glob("tests/unit/**/test_*.py"))
                if "tests.shells" in path.read_text()
            ),
        ],
        volumes=[f"{path}:{path}:ro" for path in {str(ROOT), sys.prefix, sys.base_prefix}],
        working_dir=str(ROOT),
        environment={"HYPOTHESIS_STORAGE_DIRECTORY": "/root/hypothesis"},
        cap_add=CAPABILITIES,
        network_mode="none",
        tmpfs={"/dev/shm": "exec,size=2g"},
        init=True,
        detach=True,
    )
    try:
        assert container.wait()["StatusCode"] == 0, container.logs().decode()
    finally:
        container.remove(force=True)


@pytest.mark.parametrize("os", image.UUTILS)
def test_the_common_tasks_work_also_with_a_sudo_password(lab_factory, os):
    lab = lab_factory(nodes=1, os=os)
    confirm = ("--confirm", lab.name)
    assert "GNU" not in execute(lab.nodes[0], "mv --version")
    assert "sudo-rs" in execute(lab.nodes[0], "sudo --version 2>&1")

    drive.deploy(lab)
    drive.must(lab, "rotate-certs", "--force", *confirm)
    drive.must(lab, "backup.schedule", "--every", "1d", "-y")
    drive.must(lab, "backup")
    # The time of the timer's next run could be read.
    assert drive.document(lab, "backup.schedule", "--show")["nodes"][0]["next"]
    drive.must(lab, "restore", "--from", "latest", *confirm)
    drive.assert_converged(lab)

    password = give_password(lab)
    terminal.login(lab, "admin", lab.key)
    done = terminal.run(lab, "health", answers=[("sudo password", password)])
    assert done.code == 0, done
