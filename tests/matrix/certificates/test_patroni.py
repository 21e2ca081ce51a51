"""PostgreSQL under Patroni keeps its primary while the CAs are replaced, as often as the program asks for it."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import yaml

from etcdctl_remote.lab.model import Lab
from tests.cluster import drive, postgres, saved_cluster
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.alone, pytest.mark.cluster, pytest.mark.preinstalled]

REPLACE = ("rotate-certs", "--ca", "--yes")


@pytest.fixture
def base() -> Iterator[Path]:
    with postgres.folder() as made:
        yield made


def obeyed(lab: Lab, said: drive.Done) -> list[str]:
    """Run the commands that a refusal names, word for word. The plan above it has some of them in its notes too."""
    refusal = said.err.rpartition("error: ")[2]
    commands = re.findall(r"`(certs\.[^`]+)`", refusal)
    for command in commands:
        drive.must(lab, *shlex.split(command))
    return [command.split()[0] for command in commands]


@pytest.mark.timeout(900)
def test_a_new_ca_leaves_the_primary_alone(
    lab3: Lab, base: Path, record_property: Callable[[str, object], None]
) -> None:
    saved_cluster.restore(lab3)
    out = base / "given"
    out.mkdir(mode=0o755)
    issued = drive.document(lab3, "certs.issue", "--kind", "patroni", "--out", str(out))
    with postgres.serving(base, yaml.safe_load(issued["patroni"])["etcd3"]) as running:
        since = running.ask("select pg_postmaster_start_time()")
        named = []
        for _ in range(2):
            stopped = drive.run(lab3, *REPLACE)
            assert stopped.code == 4, stopped
            before = drive.certificates(lab3), drive.started(lab3)
            again = drive.run(lab3, *REPLACE)
            assert (again.code, again.err.splitlines()[-1]) == (4, stopped.err.splitlines()[-1]), again
            assert (drive.certificates(lab3), drive.started(lab3)) == before, "it waits"
            named += obeyed(lab3, again)
        assert named == ["certs.export", "certs.issue"]
        drive.must(lab3, *REPLACE)
        time.sleep(postgres.TTL + 10)
        assert running.ask("select pg_is_in_recovery()") == "False"
        assert running.ask("select pg_postmaster_start_time()") == since
        assert "demot" not in running.log, running.log
        assert running.longest_gap < 2, postgres.summary(running)
        record_property(SUMMARY_LINE, f"PostgreSQL: {postgres.summary(running)}")
    drive.assert_converged(lab3)
