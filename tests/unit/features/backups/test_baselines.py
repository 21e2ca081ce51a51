"""Detect that a cluster's revision has fallen below a recorded one, and name the backup that has the lost data.

Under one cluster ID, etcd's revision never falls, unless data is lost. A *baseline* is a revision that a task has seen;
the journal and the backups' manifests record them. An *accepted* baseline, such as a sound backup, replaces all earlier
ones, and only that ends a recorded fall.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from etcdctl_remote.desired.inventory.model import BackupSpec
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.features.backups.baselines import (
    Fall,
    baseline_of,
    find_fall,
    local_baselines,
    revision_fall,
)
from etcdctl_remote.features.backups.fall_report import remember_fall
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.stored.agreement import Agreement, Confirmation
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import Baseline, journal_path
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.fake_hosts import ReplaySession, cluster_spec
from tests.unit.features.backups.stored.manifests import NOW, backup_with_keys, store, with_signing_key
from tests.unit.plan.clusters import Voter, cluster_state

CLUSTER_ID = 1
OTHER_ID = 2
# A Baseline is a cluster ID, a revision that a task has seen, and the name of its backup, if it has one.
GOOD = Baseline(CLUSTER_ID, 288, "good", accepted=True)
AFTER_FALL = Baseline(CLUSTER_ID, 7, "empty", fell_from=288)  # a backup taken after the fall
OBSERVED_FALL = Baseline(CLUSTER_ID, 7, fell_from=288)  # the fall was seen, but no backup was taken
# Each case: the baselines, oldest first; the revision now; and Fall(revision reached, revision now, last good backup) or
# None. "Seen" means that the fall was recorded without a backup. A baseline without a name or a fall comes from `attach`,
# and "file" is a backup of a member's database file, taken without a quorum.
CASES = {
    "nothing is known": ([], 1, None),
    "an idle cluster": ([GOOD], 288, None),
    "below a backup": ([GOOD], 287, Fall(288, 287, "good")),
    "below the attach": ([Baseline(CLUSTER_ID, 288)], 7, Fall(288, 7, "")),
    "another cluster ID": ([replace(GOOD, cluster_id=OTHER_ID)], 7, None),
    "risen again": ([GOOD, AFTER_FALL], 500, Fall(288, 500, "good")),
    "seen, and risen again": ([GOOD, OBSERVED_FALL], 500, Fall(288, 500, "good")),
    "seen, and its backup is gone": ([OBSERVED_FALL], 500, Fall(288, 500, "")),
    "seen below a later file": (
        [GOOD, Baseline(CLUSTER_ID, 300, "file"), replace(OBSERVED_FALL, fell_from=300)],
        500,
        Fall(300, 500, "file"),
    ),
    "seen, and restored": (
        [replace(GOOD, cluster_id=OTHER_ID), replace(OBSERVED_FALL, cluster_id=OTHER_ID)],
        500,
        None,
    ),
    "seen, and accepted": ([GOOD, OBSERVED_FALL, Baseline(CLUSTER_ID, 8, "new", accepted=True)], 8, None),
    "seen while it was accepted": (
        [GOOD, Baseline(CLUSTER_ID, 8, "new", accepted=True), OBSERVED_FALL],
        8,
        None,
    ),
    "attached again": ([GOOD, Baseline(CLUSTER_ID, 7)], 7, Fall(288, 7, "good")),
    "accepted": ([GOOD, AFTER_FALL, Baseline(CLUSTER_ID, 8, "new", accepted=True)], 8, None),
    "saved while it was down": ([GOOD, Baseline(CLUSTER_ID, 300, "file")], 7, Fall(300, 7, "file")),
    "its first ID again": (
        [GOOD, Baseline(OTHER_ID, 900, "restored", accepted=True)],
        7,
        Fall(288, 7, "restored"),
    ),
}


@pytest.fixture
def cluster(tmp_path):
    return replace(cluster_spec(), source=tmp_path / "inventory.yaml", backup=BackupSpec(to=("backups",)))


@pytest.mark.parametrize(("baselines", "revision", "fall"), CASES.values(), ids=CASES)
def test_a_revision_is_judged_by_the_baselines_since_the_last_accepted_one(baselines, revision, fall):
    assert find_fall(baselines, CLUSTER_ID, revision) == fall


def test_a_folder_without_a_journal_learns_of_a_fall_from_the_manifests(cluster, tmp_path):
    good = backup_with_keys(keys=195, revision=288, hours_ago=2)
    for backup in (good, backup_with_keys(keys=4, revision=7, hours_ago=1, fell_from=288)):
        store(Folder(tmp_path / "backups"), backup)
    assert find_fall(local_baselines(cluster), good.cluster_id, revision=500) == Fall(288, 500, good.name)


@pytest.mark.parametrize("forged", [False, True])
def test_a_colleagues_later_backup_ends_the_fall_unless_it_may_be_forged(cluster, tmp_path, forged):
    # A journal takes its path and a clock, and a call writes an entry.
    Journal(journal_path(cluster.source), lambda: NOW - timedelta(hours=2))(AFTER_FALL)
    store(
        Folder(tmp_path / "backups"), backup_with_keys(keys=4, revision=8, hours_ago=1, cluster_id=CLUSTER_ID)
    )
    if forged:
        with_signing_key(tmp_path / "certs/demo")  # with a key, an unsigned backup may be forged
    assert bool(find_fall(local_baselines(cluster), CLUSTER_ID, revision=8)) is forged


def test_the_journals_order_counts_when_the_clock_was_set_back(cluster):
    Journal(journal_path(cluster.source), lambda: NOW)(AFTER_FALL)
    Journal(journal_path(cluster.source), lambda: NOW - timedelta(days=1))(
        Baseline(CLUSTER_ID, 8, accepted=True)
    )
    assert find_fall(local_baselines(cluster), CLUSTER_ID, revision=8) is None


def test_a_backup_without_a_quorum_proves_its_revision_only_if_it_is_a_database_file(cluster):
    backup = backup_with_keys(
        keys=195, revision=288, hours_ago=1, agreement=Agreement(Confirmation.UNCONFIRMED, ("n1",))
    )
    assert baseline_of(cluster, backup) is None
    # Without a quorum, the backup of an attached cluster is a member's database file.
    assert baseline_of(replace(cluster, managed=False), backup) == Baseline(
        backup.cluster_id, 288, backup.name
    )


def test_a_folder_that_cannot_be_looked_up_is_skipped(cluster, tmp_path):
    store(Folder(tmp_path / "backups"), backup_with_keys(keys=195, revision=288, hours_ago=1))
    # The first folder's name is too long for the file system.
    cluster = replace(cluster, backup=BackupSpec(to=(f"{'x' * 300}/etcd", "backups")))
    assert [baseline.revision for baseline in local_baselines(cluster)] == [288]


def state_at_revision(revision):
    host = cluster_state([Voter()]).hosts["n1"]
    endpoint = replace(host.endpoint, cluster_id=CLUSTER_ID, revision=revision)
    return replace(cluster_state([Voter()]), hosts={"n1": replace(host, endpoint=endpoint)})


def observe_revisions(cluster, baselines, *, first, second=None):
    """Observe revision `first` as `status` does, and return its warnings.

    Before a fall is recorded, the cluster is observed again. That look sees the revision `second`.
    """
    later = [] if second is None else [second]
    warnings = []
    ui = UserInterface(warn=warnings.append)
    session = ReplaySession(cluster, Fleet({}), None, ui, states=map(state_at_revision, later))
    remember_fall(session, "status", baselines, revision_fall(baselines, state_at_revision(first)))
    return warnings


def test_a_fall_is_recorded_once_and_outlasts_new_writes(cluster):
    observe_revisions(cluster, [GOOD], first=7, second=7)
    observe_revisions(cluster, [GOOD, *local_baselines(cluster)], first=500)
    assert local_baselines(cluster) == [OBSERVED_FALL]


def test_a_member_that_was_only_behind_leaves_no_record(cluster):
    observe_revisions(cluster, [GOOD], first=280, second=288)
    assert not journal_path(cluster.source).exists()


def test_a_journal_that_cannot_be_written_causes_only_a_warning(cluster):
    journal_path(cluster.source).mkdir()
    (warning,) = observe_revisions(cluster, [GOOD], first=7, second=7)
    assert "later tasks may miss what this one has seen" in warning
