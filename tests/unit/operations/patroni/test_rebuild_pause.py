"""The pause that a rebuild writes into its snapshot. Here the snapshot is unreadable, so the plan's keys are used."""

from __future__ import annotations

import pytest

from etcdctl_remote.operations.patroni.old_keys import OldKeys
from etcdctl_remote.operations.patroni.rebuild_pause import Pause
from etcdctl_remote.operations.patroni.record import RECORD
from etcdctl_remote.plan.steps.edit_snapshot import request
from tests.unit.operations.patroni.patroni_keys import PREFIX, member, scopes

BOTH = {"a": member("primary"), "b": member()}


def requests(folder, old, today, later=dict):
    """Return the writes to the snapshot, from Patroni's keys in the backup, at the plan, and after the question."""
    (folder / "db").touch()
    return list(Pause(OldKeys(revision=1, scopes=old), today, folder, later).requests(folder / "db"))


@pytest.mark.parametrize(
    ("old", "today", "awaited"),
    [
        pytest.param(BOTH, {}, b"a\nb", id="etcd is lost"),
        pytest.param(BOTH, scopes({"b": member()}), b"a\nb", id="the primary is absent today"),
        pytest.param({}, {}, b"", id="Patroni did not run during the backup"),
    ],
)
def test_patroni_is_paused_for_all_known_members(tmp_path, old, today, awaited):
    # That key lists the members that must report before the pause ends, one a line.
    assert request("put", RECORD + PREFIX, awaited) in requests(tmp_path, scopes(old), today)


def test_pause_that_the_operator_sets_after_the_plan_stays_theirs(tmp_path):
    writes = requests(
        tmp_path, old=scopes(BOTH), today=scopes(BOTH), later=lambda: scopes(BOTH, config={"pause": True})
    )
    assert request("put", PREFIX + b"config", b'{"pause": true}') in writes
