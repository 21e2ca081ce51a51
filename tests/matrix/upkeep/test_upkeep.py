"""Databases grow and get corrupted on real nodes. The tasks free the space, and make writes work again.

All tests share one cluster with a small quota, whose members compare their data every second. Each test fills it as
needed, and leaves it healthy.
"""

import json
import re
import ssl
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

import pytest

from etcdctl_remote.features.lab import nodes as labs
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests import exit_codes
from tests.cluster import database_load, drive, full_database, invariants
from tests.cluster.database_load import GatewayClient
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT, last_run
from tests.lab.archives import BUILT_WITH_GO, FOR_TESTS
from tests.lab.fixture_types import LabFactory, Release
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

MB = 1_000_000
# etcd defragments into a copy of the database, `db.tmp.*`. This prints how many such copies there are.
COUNT_COPIES = "ls /var/lib/etcd/member/snap/ | grep -c db.tmp || true"


@dataclass(frozen=True)
class UpkeepCluster:
    """A cluster, and a TLS context for its clients."""

    lab: Lab
    context: ssl.SSLContext

    def client(self) -> GatewayClient:
        return GatewayClient(self.lab.nodes[0], self.context)


CORRUPTION_CHECK_FLAGS = {
    "3.4": "experimental-corrupt-check-time",
    "3.5": "experimental-compact-hash-check-time",
}
"""The flag for the corruption check's interval, in versions where it is not `compact-hash-check-time`."""


@pytest.fixture(scope="module", params=FOR_TESTS)
def upkeep(
    request: pytest.FixtureRequest,
    lab_for_module: Callable[[labs.Shape, str], Lab],
    tmp_path_factory: pytest.TempPathFactory,
) -> UpkeepCluster:
    """Deploy three members with a small quota, and a corruption check every second."""
    lab = lab_for_module(labs.Shape(nodes=3), request.param)
    check = CORRUPTION_CHECK_FLAGS.get(request.param[:3], "compact-hash-check-time")
    drive.edit(lab, settings=f"{{quota-backend-bytes: {full_database.QUOTA * MB}, {check}: 1s}}")
    drive.deploy(lab)
    return UpkeepCluster(lab, database_load.tls_context(lab.nodes[0], tmp_path_factory.mktemp("client")))


def revision(lab: Lab) -> int:
    return int(invariants.ask_member(lab.nodes[0], "endpoint", "status")[0]["Status"]["header"]["revision"])


def fragment_databases(lab: Lab, client: GatewayClient, megabytes: int, keep: int) -> None:
    """Grow the databases to `megabytes`, and then delete and compact all but `keep` megabytes."""
    database_load.fill(client, megabytes)
    # The keys are numbered by megabyte, so this deletes the first `megabytes - keep` of them.
    database_load.delete(client, "fill", f"{megabytes - keep:05}")
    drive.must(lab, "compact", "-y", "--revision", str(revision(lab)))


def check_downtimes(lab: Lab, silences: Mapping[str, float]) -> str:
    """Assert that no member was unresponsive for longer than the plan predicted. Return a line for the summary.

    `silences` has the longest time, in seconds, for which each member did not answer.
    """
    (plan, *_) = (entry for entry in last_run(lab) if entry["event"] == "plan")
    steps = [step for stage in plan["stages"] for step in stage["steps"]]
    estimates = {
        step["host"]: float(match[1]) for step in steps if (match := re.search(r"([\d.]+) s$", step["step"]))
    }
    assert estimates
    late = {name: (silences[name], estimates[name]) for name in estimates if silences[name] > estimates[name]}
    assert not late, f"silent for longer than was said: {late}"
    return ", ".join(
        f"{name} {silences[name]:.2f} s of {estimates[name]:.1f} s" for name in sorted(estimates)
    )


def test_defrag_shrinks_files_within_the_estimated_downtime(
    upkeep: UpkeepCluster, record_property: Callable[[str, object], None]
) -> None:
    lab = upkeep.lab
    fragment_databases(lab, upkeep.client(), megabytes=30, keep=10)
    # Defragment only databases that are larger, and have more free space, than these limits.
    limits = ("--size", "20", "--free", "30")
    # Kill the run 0.05 s after its first step began.
    done = drive.run(lab, "any", "0", "0.05", "defrag", "-y", *limits, program=PROGRAM_KILLED_AT)
    assert done.code == KILLED, done

    with database_load.measuring_waits(lab, upkeep.context) as silences:
        done = drive.must(lab, "defrag", "-y", "-o", "json", *limits)
    record_property(
        SUMMARY_LINE,
        f"defragmented, 10 MB kept of 30: silent for {check_downtimes(lab, silences)}",
    )
    assert done.json()["canary"]["lost"] == 0
    assert all(size < 12 * MB for size, _ in database_load.sizes(lab).values())  # 10 MB are in use
    assert each(lab.nodes, lambda node: execute(node, COUNT_COPIES).strip()) == ["0"] * 3
    assert drive.document(lab, "defrag", "-y", *limits)["changes"] == 0


CORRUPT_VALUE = """db=/var/lib/etcd/member/snap/db
for at in $(grep -abo "$1" $db | cut -d: -f1); do printf X | dd of=$db bs=1 seek="$at" conv=notrunc status=none; done"""
"""Changes one byte of a value in a running member's file, also in free pages. etcd maps the file, so it sees the change."""
PRECIOUS = "precious-precious-precious"


def test_member_with_corrupt_data_is_found_and_replaced(upkeep: UpkeepCluster) -> None:
    lab = upkeep.lab
    node = upkeep.lab.nodes[2]
    drive.put(lab.nodes[0], "gold", PRECIOUS)
    time.sleep(0.3)  # etcd writes to its database every tenth of a second
    execute(node, CORRUPT_VALUE, PRECIOUS)
    # Newer versions compare their data after a compaction. 3.4 compares nothing while the newest revision is the compacted
    # one, so a write follows.
    execute(lab.nodes[0], 'etcdctl.sh compact "$1"; etcdctl.sh put next one || true', str(revision(lab)))

    deadline = time.monotonic() + 30
    while not (alarms := drive.document(lab, "alarms")["alarms"]):
        assert time.monotonic() < deadline, "etcd has not found it"
    assert [alarm["alarm"] for alarm in alarms] == ["CORRUPT"]
    if alarms[0]["node"]:  # before 3.6, the alarm names no member
        assert alarms[0]["node"] == "n3"
        # Make the alarm look like one of an older release, so that the task must find the member itself.
        _anonymise_alarm(upkeep.client(), str(int(alarms[0]["id"], 16)))

    assert "replace-node --name n3" in drive.ends(lab, exit_codes.REFUSED, "alarms.resolve", "-y").commands
    assert alarms[0] in drive.document(lab, "alarms")["alarms"]

    drive.must(lab, "replace-node", "-y", "--name", "n3", "--confirm", lab.name, "--allow", "gives-up-writes")
    drive.must(lab, "alarms.resolve", "-y")
    assert {drive.get(member, "gold") for member in lab.nodes} == {PRECIOUS}
    # Move on to a new revision: for the compacted one, the old members and the new one would report different hashes.
    drive.put(lab.nodes[1], "after", "all")
    invariants.assert_consistent(lab.nodes)


def _anonymise_alarm(client: GatewayClient, member: str) -> None:
    """Replace a member's CORRUPT alarm with one that names no member."""
    for action, member_id in (("ACTIVATE", "0"), ("DEACTIVATE", member)):
        client("/v3/maintenance/alarm", {"action": action, "memberID": member_id, "alarm": "CORRUPT"})


LEFTOVER_SECONDS = 10
"""Seconds after which a copy counts as left over: see `scripts/lib/left_copies.sh`."""
KILL_DURING_DEFRAG = f"""etcdctl.sh --command-timeout=60s defrag >/dev/null 2>&1 & sleep 0.5
ls /var/lib/etcd/member/snap/db.tmp.* >/dev/null && systemctl kill -s KILL etcd && sleep {LEFTOVER_SECONDS}
until etcdctl.sh endpoint health >/dev/null 2>&1; do sleep 0.2; done
{COUNT_COPIES}"""
"""Kills etcd during a defragmentation, waits until systemd has restarted it, and prints the number of leftover copies."""


@pytest.mark.alone  # the first estimate assumes a host that is not busy
@pytest.mark.parametrize("version", BUILT_WITH_GO)
def test_defrag_downtime_of_a_big_database_stays_within_the_estimate(
    lab_factory: LabFactory,
    release: Release,
    version: str,
    tmp_path: Path,
    record_property: Callable[[str, object], None],
) -> None:
    lab = lab_factory(version=version)
    drive.deploy(lab)
    context = database_load.tls_context(lab.nodes[0], tmp_path)
    fragment_databases(lab, GatewayClient(lab.nodes[0], context), megabytes=400, keep=200)
    copies = execute(lab.nodes[1], KILL_DURING_DEFRAG).strip()
    assert copies == ("1" if version.startswith("3.7") else "0"), "3.7 leaves its copy for ever"

    with database_load.measuring_waits(lab, context) as silences:
        drive.must(lab, "defrag", "-y")
    record_property(
        SUMMARY_LINE,
        f"etcd {version} defragmented, 200 MB kept of 400: silent for {check_downtimes(lab, silences)}",
    )
    sizes = database_load.sizes(lab)
    assert all(size < 210 * MB for size, _ in sizes.values()), json.dumps(sizes)
    assert execute(lab.nodes[1], COUNT_COPIES).strip() == "0"
