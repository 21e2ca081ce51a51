"""amd64 and arm64 side by side: each host gets the archive of its own architecture, and it runs."""

import sys

import pytest

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab import machine
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests.cluster import drive
from tests.lab import archives, emulation, variants
from tests.lab.fixture_types import NEWEST

pytestmark = [pytest.mark.alone, pytest.mark.cluster]

UNAME_MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}
ELF_MACHINES = {"amd64": "3e00", "arm64": "b700"}
"""The machine field of an ELF header, in hex."""

PATIENT_PROGRAM = (
    sys.executable,
    "-c",
    "from etcdctl_remote.plan import execute; execute.MAX_ANSWER_AGE = 8.0; from etcdctl_remote.program import main; main()",
)
"""The program with a longer limit on an observation's age. Under emulation, observing takes over 2 s even when idle."""


def test_mixed_amd64_and_arm64_cluster_works(lab3: Lab) -> None:
    """One of the three nodes runs the other architecture's programs under emulation."""
    native = machine.arch()
    foreign = "arm64" if native == "amd64" else "amd64"
    try:
        emulation.emulate(foreign)
        archives.ensure(NEWEST, machine=foreign)
    except Failed as error:
        pytest.skip(str(error))
    emulated = lab3.nodes[0]
    variants.architecture(emulated, UNAME_MACHINES[foreign])  # the node now reports that architecture

    # Each host gets its own architecture's program, and the members work together.
    drive.deploy(lab3)
    read_elf_machine = "od -An -tx1 -j18 -N2 /usr/local/bin/etcd | tr -d ' \n'"
    assert each(lab3.nodes, lambda node: execute(node, read_elf_machine)) == [
        ELF_MACHINES[foreign if node is emulated else native] for node in lab3.nodes
    ]
    drive.assert_converged(lab3)
    assert drive.document(lab3, "health")["healthy"] is True
    drive.put(emulated, "written", "by emulation")
    assert drive.get(lab3.nodes[1], "written") == "by emulation"

    # A rolling restart works too.
    drive.edit(lab3, settings="{heartbeat-interval: 120}")
    drive.must(lab3, "deploy", "-y", "--no-canary", program=PATIENT_PROGRAM)
    drive.assert_converged(lab3)
