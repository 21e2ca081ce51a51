"""What `status` reports about alarms and a nearly full database.

etcd lists alarms among the `errors` of a member's status. A `serving_host` is at revision 5, and has the default quota of
2 GiB. In `status_of(hosts, n2="timed out")`, a keyword marks a node as unreachable.
"""

import pytest

from etcdctl_remote.observed.state import HostState
from tests.unit.observed.host_states import (
    IDS,
    NAMES,
    healthy_hosts,
    serving_host,
    status_of,
)


@pytest.mark.parametrize("space", [" ", "  "])
def test_alarm_is_shown_only_on_the_member_that_raised_it(space: str) -> None:
    """Every answer lists every member's alarms; 3.7 puts one or two spaces between, at random."""
    errors = (f"memberID:{IDS['n2']}{space}alarm:NOSPACE ",)
    report = status_of({name: serving_host(name, errors=errors) for name in NAMES})
    assert [row.alarms for row in report.members] == [(), ("NOSPACE",), ()]
    assert {row.error for row in report.members} == {""}
    (advice,) = report.advice
    assert advice.startswith("n2 raised NOSPACE: the cluster rejects writes; run `alarms.resolve`")


def test_corrupt_alarm_gets_advice_to_compare_the_data() -> None:
    """Disarming the alarm would serve wrong data, so the member that differs must be found first."""
    report = status_of(
        {name: serving_host(name, errors=(f"memberID:{IDS['n3']} alarm:CORRUPT ",)) for name in NAMES}
    )
    assert "n3 raised CORRUPT" in report.advice[0]
    assert "`alarms.resolve` to compare" in report.advice[0]


def test_alarm_without_a_member_is_reported_for_the_cluster() -> None:
    report = status_of({name: serving_host(name, errors=("alarm:CORRUPT ",)) for name in NAMES})
    assert {row.alarms for row in report.members} == {()}
    (line,) = report.advice
    assert line.startswith("the cluster raised CORRUPT")
    assert "`alarms.resolve` to compare the members and find the one with wrong data" in line


def test_alarm_of_a_removed_member_is_reported() -> None:
    """etcd keeps the alarm of a removed member. Writes are then refused, and no member's row shows why."""
    # No listed member has the ID 255, which is ff in hex.
    report = status_of({name: serving_host(name, errors=("memberID:255 alarm:CORRUPT ",)) for name in NAMES})
    (line,) = report.advice
    assert line.startswith("member ff raised CORRUPT: the member was removed, but its alarm is still active")
    assert "`alarms.resolve`" in line

    alone = {"n1": serving_host("n1", members=None, errors=(f"memberID:{IDS['n3']} alarm:CORRUPT ",))}
    advice = status_of(alone, n2="timed out", n3="timed out").advice
    assert not any("was removed" in line for line in advice), "an unseen member is not a removed one"


def test_a_down_member_keeps_its_alarm() -> None:
    hosts = {name: serving_host(name, errors=(f"memberID:{IDS['n2']} alarm:NOSPACE ",)) for name in NAMES}
    hosts["n2"] = HostState("n2")
    assert status_of(hosts).members[1].alarms == ("NOSPACE",)


@pytest.mark.parametrize(
    ("in_use", "fix"),
    [(10 * 1024**2, "`defrag`"), (1900 * 1024**2, "`compact --revision 5`, then `defrag`")],
)
def test_nearly_full_database_is_reported_with_advice(in_use: int, fix: str) -> None:
    """The quota applies to the file's size, and a defragmentation reclaims the free pages in it."""
    hosts = {**healthy_hosts(), "n1": serving_host("n1", db_size=1900 * 1024**2, db_in_use=in_use)}
    (advice,) = status_of(hosts).advice
    assert advice.startswith("the database of n1 fills 92 % of its quota")
    assert fix in advice


def test_a_full_database_gets_only_the_advice_of_its_alarm():
    """`alarms.resolve` compacts first; advice to delete keys beside it would cost data for nothing."""
    full = {
        "db_size": 2 * 1024**3,
        "db_in_use": 2 * 1024**3,
        "errors": (f"memberID:{IDS['n1']} alarm:NOSPACE ",),
    }
    (advice,) = status_of({name: serving_host(name, **full) for name in NAMES}).advice
    assert "`alarms.resolve`" in advice
