"""What a CI job hears that runs each commit from a new checkout, with the certificate store but without a journal.

A commit is given by its additional inventory keys.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.engine.session.task_policy import rebuild_policy
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.backups.deployed_rules import exposures, refuse_outdated_keep
from etcdctl_remote.features.team.inventory_check import reverted_by_task, unseen_changes, warn_or_refuse
from etcdctl_remote.observed.host.change_record import MAX_EARLIER
from tests import released
from tests.simulation.shortcuts import take_shortcuts
from tests.simulation.two_folders import ANN
from tests.unit.features.team.team import DEPLOY, NODES, RENEW, OperatorFolder, deploy_as_released

N4 = {"address": "192.0.2.4", "names": ["four.example"]}
FOUR = {"nodes": NODES | {"n4": N4}}
MARKED = {"nodes": NODES | {"n4": N4 | {"remove": True}}}
APP = {"clients": {"app": {"prefix": "/a/"}}}
OLDER = {"version": "3.5.37"}


def count(number):
    return {"settings": {"snapshot-count": number}}


def schedule(value):
    return {"backup": {"schedule": value}}


@pytest.fixture
def job(tmp_path, monkeypatch):
    take_shortcuts(monkeypatch)
    return OperatorFolder(tmp_path / "job")


def check_out(job, commit):
    for journal in job.path.glob("*.jsonl"):
        journal.unlink()
    return job.write_inventory(**commit)


def deploy(job, *commits):
    for commit in commits:
        check_out(job, commit).deploy()


def warnings(job, commit, policy=DEPLOY):
    """Return each key that the plan warns of, with the code of its danger or else `note`."""
    session = check_out(job, commit).session()
    plan = warn_or_refuse(session, policy, reverted_by_task(policy, unseen_changes(session)))
    return {note.split("`")[1]: getattr(note, "code", "note") for note in plan.note_texts if "`" in note}


@pytest.mark.slow
def test_no_commit_of_a_cluster_s_life_is_warned_of_and_every_earlier_one_is(job):
    changes = [
        OLDER | {"settings": {"max-wals": 7}},
        {"settings": {"max-wals": 8}},
        {"settings": {"max-wals": 8, "snapshot-count": 7}},
        APP,
        count(7),  # deletes a line of the first commit
        FOUR,
        {"settings": {}},  # deletes a line that an earlier commit lacks too
        {"version": "3.6.18"},
        MARKED | {"clients": {"app": {"prefix": "/a/", "remove": True}}},
    ]
    commits = []
    for change in changes:
        commit = (commits[-1] if commits else {}) | change
        if commits:
            assert warnings(job, commit) == {}, change
        deploy(job, commit)
        assert warnings(job, commit) == {}, change  # as when a killed job is repeated
        commits.append(commit)

    assert [commit for commit in commits[:-1] if not warnings(job, commit)] == []
    assert warnings(job, {}) == {}  # the marked entries are deleted


@pytest.mark.slow
@pytest.mark.parametrize(
    ("deployed", "commit", "expected"),
    [
        ([count(1), count(2)], count(3), {}),
        ([count(1), count(2)], count(1), {"settings.snapshot-count": "note"}),
        ([{}, count(2)], {}, {"settings.snapshot-count": "note"}),
        ([{}, count(2)], APP, {"settings.snapshot-count": "note"}),  # an old copy with an edit of its own
        ([count(1), count(2), count(2) | APP], count(1) | APP, {}),
        # That the client is missing shows nothing: it was missing before the setting too.
        ([{}, count(2), count(2) | APP, count(2)], {}, {"settings.snapshot-count": "note"}),
        ([schedule("6h"), schedule("1h")], schedule({"every": "2h", "keep": 3}), {}),
        ([schedule("6h"), schedule("1h")], schedule(False), {}),
        ([{}, schedule({"every": "1h", "keep": 3})], {}, {}),
        ([schedule("6h"), schedule("1h"), {}], schedule("6h"), {"backup.schedule.every": "note"}),
        ([schedule("6h"), schedule(False)], schedule("6h"), {"backup.schedule": "note"}),
        # Whatever the history:
        ([APP], {}, {"clients.app": "reverts-access"}),
        ([{"auth": True}], {"auth": False}, {"auth": "reverts-access"}),
        ([{}], {"tls": {"clients": "both"}}, {"tls.clients": "reverts-access"}),
        ([APP, {}, count(1)], APP | count(1), {"clients.app": "reverts-access"}),
        (
            [{"nodes": NODES | {"n4": "192.0.2.4"}}, count(1)],
            {"nodes": NODES | {"n4": "192.0.2.4"}} | count(1),
            {"nodes.n4": "brings-back"},
        ),
        ([{}, OLDER], {}, {"version": "brings-back"}),
        ([FOUR, {}], {"nodes": NODES | {"n4": "192.0.2.40"}}, {}),  # another host under the old name
        ([{}, FOUR], MARKED, {}),
    ],
)
def test_what_a_new_checkout_is_told(job, deployed, commit, expected):
    deploy(job, *deployed)
    assert warnings(job, commit) == expected


def test_a_task_that_applies_only_some_keys_does_not_vouch_for_the_others(job):
    deploy(job, {}, count(2))
    with check_out(job, schedule("1h")).recording_change(replace(RENEW, sets_schedule=True)) as session:
        session.guards.record_change()
    assert job.session().records.last.inventory["backup.schedule.every"].value == "1h"
    assert warnings(job, schedule("1h")) == {"settings.snapshot-count": "note"}


def test_a_restore_brings_a_removed_node_back_only_with_outdated(job):
    deploy(job, FOUR, MARKED)
    with pytest.raises(Refused, match=r"`nodes\.n4` was removed"):
        warnings(job, FOUR, rebuild_policy("restore", outdated=False))
    assert warnings(job, FOUR, rebuild_policy("restore", outdated=True))["nodes.n4"] == "inventory-outdated"


@pytest.mark.slow
def test_the_record_stops_growing(job):
    deploy(job, *(count(number) for number in range(100, 101 + MAX_EARLIER)))
    size = len(job.node_file("n1").read_text())
    deploy(job, count(200))
    assert len(job.node_file("n1").read_text()) == size
    assert warnings(job, count(101)) == {"settings.snapshot-count": "note"}
    assert warnings(job, count(100)) == {}


@pytest.mark.slow
def test_a_record_of_a_released_version_still_protects(job, tmp_path):
    source = released.unpack_sources("0.7.0", tmp_path / "source")  # the last with such records
    last = OLDER | APP | {"settings": {"snapshot-count": 2, "max-wals": 7}}
    deploy_as_released(source, job, **last)
    assert '"earlier"' not in job.node_file("n1").read_text()

    assert warnings(job, last) == warnings(job, last | {"version": "3.6.18"}) == {}
    stale = OLDER | count(1)
    expected = {
        "clients.app": "reverts-access",
        "settings.max-wals": "note",
        "settings.snapshot-count": "note",
    }
    assert warnings(job, stale) == expected
    deploy(job, last)  # this version adds what the record lacks
    assert warnings(job, stale) == expected

    deploy(job, last | {"settings": {"snapshot-count": 3, "max-wals": 7}})
    assert warnings(job, last) == {"settings.snapshot-count": "note"}
    assert warnings(job, last | {"settings": {"snapshot-count": 4, "max-wals": 7}}) == {}


@pytest.mark.slow
def test_a_record_of_0_8_0_protects_the_backups_from_the_next_deploy_on(job, tmp_path):
    source = released.unpack_sources("0.8.0", tmp_path / "source")
    deploy_as_released(source, job)
    cron = job.copy("cron")
    before = cron.session()
    assert "backup.keep" not in before.records.last.inventory
    refuse_outdated_keep(before.cluster, before.records.last)

    rules = {"backup": {"keep": {"last": 100}, "encrypt": [ANN]}}
    deploy(job, rules)
    after = cron.session()
    assert [danger.code for danger in exposures(after)] == ["exposes-backup"]
    with pytest.raises(Refused, match="last=100"):
        refuse_outdated_keep(after.cluster, after.records.last)

    deploy_as_released(source, job, **rules)  # it takes the keys that it does not know for removed
    erased = cron.write_inventory(**rules).session()
    assert erased.records.last.inventory["backup.keep"].value == ""
    assert exposures(erased) == []
    refuse_outdated_keep(erased.cluster, erased.records.last)
