"""If no rule knows why a member fails, the fix is to undo its new differences from those that work."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.status.evidence.gather import parse
from etcdctl_remote.features.status.evidence.report import StatusEvidence
from etcdctl_remote.features.status.evidence.undo import advise_undoing
from etcdctl_remote.observed.connectivity.setup import MemberSetup
from etcdctl_remote.values.finding import Clue, Finding
from etcdctl_remote.values.fix import NO_FIX, by_hand, run
from tests.unit.features.status.evidence.members import DROP_IN, member

ENV = "/etc/etcd/env"


def settings(node, flags):
    """Return the settings of a member that has all its flags in `ENV`."""
    flags = {"name": node, "data-dir": "/data", **flags}
    return MemberSetup(node, flags, place=lambda flag: f"{flag} in {ENV}", files_of=lambda flag: (ENV,))


WORKING = [member(node, "User=etcd", setup=settings(node, {})) for node in ("n1", "n2")]


def failing(*lines, flags=None, changed=(DROP_IN, ENV)):
    return member("n3", "User=etcd", *lines, setup=settings("n3", flags or {}), changed=changed)


def test_an_option_is_undone_only_if_its_file_has_changed_since_the_member_served():
    fix = advise_undoing(failing("LimitAS=3G"), WORKING)
    assert str(fix) == f"undo the difference in LimitAS in {DROP_IN}, then run `deploy`"
    assert advise_undoing(failing("LimitAS=3G", changed=(ENV,)), WORKING) == NO_FIX


def test_a_flag_is_undone_only_if_its_file_has_changed_since_the_member_served():
    flags = {"max-wals": "0"}
    assert str(advise_undoing(failing(flags=flags), WORKING)) == (
        "undo the difference in `settings.max-wals` of the inventory, if it is set there, then run `deploy`"
    )
    assert advise_undoing(failing(flags=flags, changed=(DROP_IN,)), WORKING) == NO_FIX


def test_another_tools_member_is_told_the_file_and_to_start():
    ours = failing(flags={"max-wals": "0"})
    installed = replace(ours.observed.installed, connect=("--endpoints=http://127.0.0.1:2379",))
    attached = replace(ours, observed=replace(ours.observed, installed=installed))
    assert (
        str(advise_undoing(attached, WORKING))
        == f"undo the difference in max-wals in {ENV}, then run `start`"
    )


@pytest.mark.parametrize(("changed_at", "edited"), [("1000.100", ()), ("1000.900", (ENV,))])
def test_a_file_counts_as_edited_only_after_the_failure(changed_at, edited):
    exited = member("n3")
    observed = replace(exited.observed, failure=replace(exited.observed.failure, at=1000.5))
    assert parse(replace(exited, observed=observed), f"@@changed\n{changed_at} {ENV}\n").edited == edited


def test_an_edit_after_the_failure_is_tried_and_not_undone():
    mended = replace(failing("LimitAS=30G"), edited=(DROP_IN,))
    expected = f"because {DROP_IN} has changed since that error, run `deploy`"
    assert str(advise_undoing(mended, WORKING)) == str(advise_undoing(mended, [])) == expected
    assert advise_undoing(replace(failing(flags={"data-dir": "/new"}), edited=(ENV,)), WORKING) == NO_FIX


def test_an_edit_of_another_file_does_not_hide_the_difference():
    renewed = replace(failing("LimitAS=3G"), edited=("/etc/etcd/server.crt",))
    assert str(advise_undoing(renewed, WORKING)).startswith("undo the difference in LimitAS")


def test_an_edit_that_leads_to_other_data_or_another_program_is_not_tried_if_no_member_works():
    edited = replace(failing(changed=()), edited=(ENV,))
    moved = replace(edited, setup=replace(edited.setup, former_data_dir="/old"))
    forced = replace(edited, setup=settings("n3", {"force-new-cluster": "true"}))
    upgraded = replace(edited, edited=("/usr/bin/etcd",))
    assert advise_undoing(edited, [])
    assert [advise_undoing(each, []) for each in (moved, forced, upgraded)] == [NO_FIX] * 3


def test_nothing_is_undone_beside_a_new_program():
    assert advise_undoing(failing("LimitAS=3G", changed=(DROP_IN, "/usr/bin/etcd")), WORKING) == NO_FIX


def test_a_changed_file_is_no_cause_without_a_difference_from_a_working_member():
    assert advise_undoing(failing(), WORKING) == NO_FIX
    assert advise_undoing(failing("LimitAS=3G", flags={"max-wals": "0"}), []) == NO_FIX


@pytest.mark.parametrize(
    "flag", ["data-dir", "wal-dir", "name", "initial-advertise-peer-urls", "force-new-cluster"]
)
def test_nothing_is_undone_beside_a_flag_that_decides_data_or_identity(flag):
    """Undoing the other difference would start the member with it."""
    assert advise_undoing(failing("LimitAS=3G", flags={flag: "other"}), WORKING) == NO_FIX


@pytest.mark.parametrize(
    "line",
    [
        "BindPaths=/mnt:/data",
        "TemporaryFileSystem=/data",
        "WorkingDirectory=/mnt",
        "AssertPathIsMountPoint=/data",
    ],
)
def test_nothing_is_undone_beside_an_option_that_moves_the_data(line):
    assert advise_undoing(failing("LimitAS=3G", line), WORKING) == NO_FIX


@pytest.mark.parametrize(
    ("finding", "fix"),
    [
        (Finding("unhealthy", "n3 is down", nodes=("n3",)), by_hand("undo it")),
        (Finding("unhealthy", "n3 is down", run("deploy"), nodes=("n3",)), run("deploy")),
        (Finding("data-lost", "n3 is damaged", nodes=("n3",)), NO_FIX),
    ],
)
def test_undoing_is_advised_only_for_a_failure_that_has_no_fix(finding, fix):
    evidence = StatusEvidence({"n3": (Clue("changed", ENV),)}, undoing={"n3": by_hand("undo it")})
    (completed,) = evidence.added_to([finding])
    assert completed.fix == fix
