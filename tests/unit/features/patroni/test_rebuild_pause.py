"""The pause of Patroni in a rebuild. The snapshot here is an empty file, so the keys known from the plan are used.

A rebuild, such as a restore, starts etcd from a snapshot. It writes a pause of Patroni into that snapshot, with a record
of the Patroni members that must report before the pause ends. `scopes` turns members into Patroni's keys, as a task reads
them from etcd.
"""

import pytest

from etcdctl_remote.features.patroni.old_keys import OldKeys
from etcdctl_remote.features.patroni.rebuild_pause import Pause
from etcdctl_remote.features.patroni.record import RECORD
from etcdctl_remote.features.patroni.steps import request
from tests.unit.features.patroni.patroni_keys import PREFIX, member, scopes

BOTH = {"a": member("primary"), "b": member()}  # a primary and a replica


def requests(folder, old, today, later=dict):
    """Return the writes to the snapshot.

    `old` has Patroni's keys in the backup, and `today` those in etcd when the plan was made. `later` is a function that
    reads them again after the operator's confirmation; by default it finds none.
    """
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
    # The record lists the members that must report before the pause ends, one a line.
    assert request("put", RECORD + PREFIX, awaited) in requests(tmp_path, scopes(old), today)


def test_pause_that_the_operator_sets_after_the_plan_stays_theirs(tmp_path):
    writes = requests(
        tmp_path, old=scopes(BOTH), today=scopes(BOTH), later=lambda: scopes(BOTH, config={"pause": True})
    )
    # The operator's configuration is written as it is.
    assert request("put", PREFIX + b"config", b'{"pause": true}') in writes
