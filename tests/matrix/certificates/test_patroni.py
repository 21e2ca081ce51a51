"""PostgreSQL under Patroni keeps its primary during a CA replacement, if the operator follows each pause's advice.

`rotate-certs --ca` pauses, with the exit code of a refusal, until Patroni has the new CA bundle, and again until it has a
new certificate. The advised commands write both into the folder that Patroni reads.
"""

import re
import shlex
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import yaml

from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes
from tests.cluster import drive, postgres, saved_cluster
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.alone, pytest.mark.cluster, pytest.mark.preinstalled]

REPLACE = ("rotate-certs", "--ca", "--yes")


@pytest.fixture
def base() -> Iterator[Path]:
    """Yield a folder for PostgreSQL, Patroni and their certificates."""
    with postgres.folder() as folder:
        yield folder


def run_advised_commands(lab: Lab, stopped: drive.Done) -> list[str]:
    """Run the commands that the error names, and return their tasks. Skip the plan above it, whose notes repeat some."""
    refusal = stopped.err.rpartition("error: ")[2]
    commands = re.findall(r"`(certs\.[^`]+)`", refusal)
    for command in commands:
        drive.must(lab, *shlex.split(command))
    return [command.split()[0] for command in commands]


@pytest.mark.timeout(900)
def test_ca_replacement_does_not_restart_or_demote_the_primary(
    lab3: Lab, base: Path, record_property: Callable[[str, object], None]
) -> None:
    saved_cluster.restore(lab3)
    out = base / "given"
    out.mkdir(mode=0o755)
    issued = drive.document(lab3, "certs.issue", "--kind", "patroni", "--out", str(out))
    with postgres.serving(base, yaml.safe_load(issued["patroni"])["etcd3"]) as database:
        start_time = database.ask("select pg_postmaster_start_time()")
        advised_tasks = []
        for _ in range(2):  # the replacement pauses twice, each time for one command
            stopped = drive.run(lab3, *REPLACE)
            assert stopped.code == exit_codes.REFUSED, stopped
            # Without the advised command, a second run stops at the same point, and changes nothing.
            before = drive.certificates(lab3), drive.start_counts(lab3)
            again = drive.run(lab3, *REPLACE)
            assert again.code == exit_codes.REFUSED, again
            assert again.err.splitlines()[-1] == stopped.err.splitlines()[-1], again
            assert (drive.certificates(lab3), drive.start_counts(lab3)) == before, "it waits"
            advised_tasks += run_advised_commands(lab3, again)
        assert advised_tasks == ["certs.export", "certs.issue"]
        drive.must(lab3, *REPLACE)

        time.sleep(postgres.TTL + 10)  # long enough for Patroni's leader key to expire
        assert database.ask("select pg_is_in_recovery()") == "False"
        assert database.ask("select pg_postmaster_start_time()") == start_time
        assert "demot" not in database.log, database.log
        assert database.longest_gap < 2, postgres.summary(database)  # seconds
        record_property(SUMMARY_LINE, f"PostgreSQL: {postgres.summary(database)}")
    drive.assert_converged(lab3)
