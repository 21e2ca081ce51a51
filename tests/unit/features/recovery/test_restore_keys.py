"""Which keys a restore writes, and when it needs the cluster's name as confirmation.

This is the restore of single keys into a running cluster. A plan with a danger needs the name. In a step, a key's
`modified` is the revision that the key must still have when it is written; 0 means that it must not exist.
"""

from hashlib import sha256
from pathlib import Path

import pytest

from etcdctl_remote.console.run.plans import MAX_LISTED_LINES, PlanView
from etcdctl_remote.features.backups.fetch import FetchedBackup
from etcdctl_remote.features.recovery.key_plan import KeyPlanner
from etcdctl_remote.features.recovery.key_source import KeyRequest
from etcdctl_remote.features.recovery.restore_keys import risky_patroni_keys
from etcdctl_remote.observed.data.keys import KeyValue, Selection
from etcdctl_remote.plan.steps.keys import WriteKeys
from tests.unit.features.patroni.patroni_keys import PREFIX, keys, member, scopes

# The keys in the backup, or at the chosen revision.
FORMER = [
    KeyValue(b"gone", b"1", modified=3),
    KeyValue(b"same", b"1"),
    KeyValue(b"changed", b"1"),
    KeyValue(b"had-lease", b"1", leased=True),
    KeyValue(b"has-lease", b"1"),
]
# The cluster's keys, each with the hash of its value.
PRESENT = [
    KeyValue(key, sha256(value).digest(), leased=key == b"has-lease", modified=9)
    for key, value in {b"same": b"1", b"changed": b"2", b"has-lease": b"2", b"new": b"2"}.items()
]


def by_key(entries):
    return {each.key: each for each in entries}


def plan(request, former, present, patroni_keys=()):
    """Plan to restore the `former` keys over the `present` ones. None of them is a Kubernetes object."""
    template = WriteKeys("n1", "", (), None)  # only names the member to write through
    return KeyPlanner(
        request, former, objects={}, present=present, step=template, live=None, patroni_keys=patroni_keys
    ).plan()


def plan_all_keys(former=FORMER, source=5, overwrite=False):
    """Plan to restore every key of `former` over `PRESENT`. `source` is a revision or a backup."""
    return plan(KeyRequest(Selection(), source, overwrite), by_key(former), by_key(PRESENT))


def test_by_default_only_missing_keys_without_a_lease_are_created():
    key_plan = plan_all_keys()
    assert [step.keys for step in key_plan.steps] == [(KeyValue(b"gone", b"1", modified=0),)]
    assert key_plan.dangers == ()
    assert (
        key_plan.note_texts[0]
        == "missing: 1; with another value: 1; unchanged: 1; only in the cluster, and kept: 1"
    )
    assert key_plan.note_texts[1].endswith("`--overwrite`: changed")
    assert key_plan.note_texts[2].endswith(": had-lease has-lease")  # left out for their leases


def test_overwriting_needs_the_name_and_compares_the_present_revision():
    key_plan = plan_all_keys(overwrite=True)
    assert key_plan.steps[1].keys == (KeyValue(b"changed", b"1", modified=9),)
    assert [danger.code for danger in key_plan.dangers] == ["loses-writes"]


def test_a_backup_of_unknown_origin_needs_the_name():
    key_plan = plan_all_keys(source=FetchedBackup(Path(), "x.db", doubt="it has no manifest"))
    assert [danger.code for danger in key_plan.dangers] == ["unverified-backup"]


@pytest.mark.parametrize("width", [None, 80])
def test_the_question_lists_the_first_keys(width):
    key_plan = plan_all_keys([KeyValue(b"k%03d" % number, b"") for number in range(100)])
    shown = PlanView(key_plan, diffs=False).text(width=width)
    assert shown.count("+k") == MAX_LISTED_LINES  # each key has a line such as +k007
    assert f"and {100 - MAX_LISTED_LINES} more" in shown
    assert PlanView(key_plan, diffs=True).text(width=width).count("+k") == 100


@pytest.mark.parametrize(
    ("running", "config", "restored"),
    [
        pytest.param(True, {"ttl": 60}, {b"config"}, id="a running Patroni gets only its config"),
        pytest.param(
            True, {"standby_cluster": {"host": "far"}}, set(), id="not a config that makes it a standby"
        ),
        pytest.param(
            False, {"ttl": 60}, {b"config", b"initialize"}, id="a stopped Patroni also gets initialize"
        ),
    ],
)
def test_no_key_comes_back_that_could_change_patronis_primary(running, config, restored):
    """The former keys are `config`, `initialize`, `sync` and `failover`. The last two never come back."""
    former = by_key(keys({}, config=config, sync={"leader": "a"}, failover={"member": "a"}))
    risky = set(risky_patroni_keys(former, scopes({"b": member()}) if running else {}))
    key_plan = plan(KeyRequest(Selection(), source=5), former, present={}, patroni_keys=risky)
    assert {each.key.removeprefix(PREFIX) for step in key_plan.steps for each in step.keys} == restored
