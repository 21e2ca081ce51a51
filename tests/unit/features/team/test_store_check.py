"""The hosts' change records decide by majority whether a folder's certificate store is current.

An `OperatorFolder` is one operator's inventory and store. All folders use the same hosts. A task that changes the cluster
writes a *change record* on each host (`node_file`): who ran it, and digests of the store's parts. `session()` begins a
task, and refuses an outdated store. `unchecked_session()` does not check. `hosts=` names the hosts that can be reached.
"""

import shutil
from datetime import UTC, datetime

import pytest

from etcdctl_remote.engine.session.task_policy import BackupRecord, read_policy, rebuild_policy, upkeep_policy
from etcdctl_remote.errors import Refused
from etcdctl_remote.pki.generation import Due, Formed
from tests.shells import runs
from tests.unit.features.team.team import NODES, RENEW, deployed_folder


@pytest.fixture
def first(tmp_path):
    """Return the folder that has deployed the cluster."""
    return deployed_folder(tmp_path)


@pytest.fixture
def old(first):
    """Return a copy of that folder, made right after the deploy."""
    return first.copy("b")


def assert_outdated(
    folder, hosts=NODES, message="node certificates were changed by .+@.+ with rotate-certs on 20"
):
    with pytest.raises(Refused, match=message):
        folder.session(hosts=hosts)


@runs("record/read", "team/write")
def test_a_restart_from_the_old_copy_does_not_make_it_current(first, old):
    first.renew()
    with old.recording_change(upkeep_policy("restart")) as session:
        session.guards.record_change()
    assert_outdated(old)
    assert first.session().records.last.by.task == "restart"
    assert old.session(read_policy("status")).certs.load() is None  # `status` ignores an outdated store


def test_after_a_rollback_the_copy_with_the_later_certificates_is_outdated(first, old):
    first.renew()
    later = first.copy("c")
    with first.recording_change(RENEW) as session:
        first.install(session, session.certs.store().require_former())  # the previous certificates
    assert_outdated(later)
    assert not old.session().access.outdated_parts


def test_a_run_that_was_killed_before_its_first_step_is_continued_only_by_its_folder(first, old):
    with first.recording_change(RENEW) as session:
        session.certs.save(session.certs.prepare(Due(force=True)))
        session.guards.record_change()
    assert_outdated(old)
    assert not first.session().access.outdated_parts


def test_a_host_that_missed_the_change_does_not_let_the_old_copy_in(first, old):
    first.renew(hosts=["n1", "n2"])
    assert_outdated(old, hosts=["n2", "n3"])
    assert not first.session(hosts=["n2", "n3"]).access.outdated_parts


def test_one_forged_record_is_outvoted_and_its_number_is_ignored(first):
    first.edit_record("n2", lambda record: record["store"].update(number=999))
    first.edit_record("n2", lambda record: record["store"]["parts"]["cas"].update(value="other"))
    first.renew()
    assert [line[:3] for line in first.warnings] == ["n2:"]  # one warning, about n2
    assert first.session().records.last.store.number == 2  # the deploy was 1, the renewal is 2


# A record has one line about the certificates in use, here `x`, and then JSON. These have no valid JSON record.
@pytest.mark.parametrize("text", ["", "x\n{", "x\n" + "[" * 9999, 'x\n{"cluster": "demo", "by": 1}'], ids=len)
def test_without_a_readable_record_the_certificates_decide(first, old, text):
    first.renew_without_record()
    for node in NODES:
        first.node_file(node).write_text(text)
    assert_outdated(old, message="left no record")
    assert not first.session().access.outdated_parts


def test_one_host_is_enough_if_our_ca_signed_its_later_certificate(first, old):
    first.renew_without_record(only=["n2"])
    assert_outdated(old, message="left no record")


def test_a_record_carries_no_command_or_control_character_to_the_terminal(first):
    for node in NODES:
        first.edit_record(node, lambda record: record["by"].update(who="\x1b[2J`destroy`"))
    assert first.session().records.last.by.who == "[2J'destroy'"


def test_a_host_that_cannot_write_the_record_causes_only_a_warning(first):
    first.node_file("n1").with_suffix(".new").mkdir()  # blocks the record's temporary file
    first.renew()
    assert [line[:3] for line in first.warnings] == ["n1:"]  # one warning, about n1
    assert first.session().access.outdated_parts == {}


@pytest.mark.parametrize(
    ("lost", "destroyed"),
    [
        pytest.param(["n1", "n2"], False, id="n3 missed the change and survives"),
        pytest.param(NODES, True, id="destroyed and deployed again"),
    ],
)
def test_a_backups_record_exposes_the_old_copy_when_the_hosts_are_lost(first, old, lost, destroyed):
    store = old.unchecked_session().certs.store()
    # The old copy has seen the cluster serve.
    store.record_formed(store.load().token, Formed(cluster_id=1, seen=datetime.now(UTC)))
    if destroyed:  # `destroy` gives the store a new token
        first.unchecked_session().certs.save(first.unchecked_session().certs.load().with_new_token())

    # The first folder renews the certificates on some hosts and takes a backup. Then these hosts are lost.
    with first.recording_change(RENEW, hosts=lost) as session:
        first.install(session, session.certs.prepare(Due(force=True)))
    backup = BackupRecord("demo.db", first.session().records.last.encode(), proven=True)
    for node in lost:
        shutil.rmtree(first.node_file(node, "/"))

    restore = rebuild_policy("restore", outdated=False, backup=backup)  # without `--outdated`
    assert not first.session(restore).access.outdated_parts
    with pytest.raises(Refused, match="--outdated"):
        old.session(restore)


def test_upkeep_from_an_old_copy_does_not_outdate_the_newer_store_if_hosts_have_no_record(first, old):
    for node in NODES:
        first.node_file(node).unlink()
    (first.path / "certs/demo/passwords.key").write_text("{}")  # now the first store is the newer one
    with old.recording_change(upkeep_policy("defrag")) as session:
        session.guards.record_change()
    assert not first.session().access.outdated_parts


def test_only_commands_for_this_folder_are_printed_as_commands(first, old):
    first.renew()
    with pytest.raises(Refused) as refused:
        old.session()
    in_backticks = refused.value.hint.split("`")[1::2]
    assert in_backticks == ["certs.restore --from FILE", "certs.restore --from-hosts"]
