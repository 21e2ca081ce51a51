"""Which of the clusters that answer is the inventory's, and whose data a backup then saves.

In most tests a recovery has gone on with n1 alone, under a new id. n2 and n3 have the old history.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.engine.session.histories import find_doubt, find_expulsion
from etcdctl_remote.engine.session.records import Records
from etcdctl_remote.features.backups.history import choose_history
from etcdctl_remote.observed.host.change_record import Author, Entry, HostRecord, Record
from etcdctl_remote.observed.state import ClusterState
from tests.unit.observed.host_states import cluster_spec, healthy_hosts, member, serving_host, stopped_host

CLUSTER = cluster_spec("n1", "n2", "n3")
NEW_ID = 0xC2
DEPLOY = Author("1", "ann", "deploy", "2027-01-01T00:00:00Z")
RECOVER = Author("2", "bob", "recover", "2027-01-02T00:00:00Z")
ADD = Author("3", "bob", "add-node", "2027-01-03T00:00:00Z")


def record(**nodes):
    entries = {f"nodes.{name}": entry for name, entry in nodes.items()}
    return HostRecord("certificates", Record("demo", DEPLOY, inventory=entries))


LISTED = Entry("listed", DEPLOY)
BEFORE = record(n1=LISTED, n2=LISTED, n3=LISTED)
AFTER = record(n1=LISTED, n2=Entry("", RECOVER), n3=Entry("", RECOVER))
RECORDS = Records({"n1": AFTER, "n2": BEFORE, "n3": BEFORE})


def marked(host, cluster_id=None):
    marker = stopped_host(host.node).marker
    return replace(host, marker=replace(marker, cluster_id=cluster_id or marker.cluster_id))


def alone(name):
    """Return a host that serves a cluster of one under `NEW_ID`, with the marker of the old cluster."""
    host = marked(serving_host(name, (member(name),)))
    return replace(host, endpoint=replace(host.endpoint, cluster_id=NEW_ID))


def state_with(**hosts):
    return ClusterState({name: marked(host) for name, host in healthy_hosts().items()} | hosts)


RECOVERED = marked(alone("n1"), NEW_ID)


def test_one_record_outweighs_the_majority_that_it_has_left_out():
    doubt = find_doubt(CLUSTER, RECORDS, state_with(n1=RECOVERED))
    assert doubt.problem.startswith(
        "two histories of demo answer: n2 and n3 were left out by bob with recover"
    )


def test_the_old_history_is_doubted_while_the_new_one_is_down():
    doubt = find_doubt(CLUSTER, RECORDS, state_with(n1=marked(stopped_host("n1"), NEW_ID)))
    assert doubt.problem.startswith("an old history of demo answers")
    assert doubt.nodes == ("n2", "n3")


def test_members_that_were_left_out_and_are_down_cast_no_doubt():
    state = state_with(n1=RECOVERED, n2=stopped_host("n2"), n3=stopped_host("n3"))
    assert find_doubt(CLUSTER, RECORDS, state) is None
    assert find_expulsion(RECORDS, state, among={"n3"}).nodes == ("n3",)


def test_a_removal_does_not_count_once_the_node_has_joined_again():
    again = record(n1=LISTED, n2=Entry("listed", ADD), n3=Entry("listed", ADD))
    records = Records({"n1": AFTER, "n2": again, "n3": again})
    assert find_doubt(CLUSTER, records, state_with(n1=marked(stopped_host("n1"), NEW_ID))) is None


@pytest.mark.parametrize("records", [RECORDS, Records()])
@pytest.mark.parametrize(("node", "saved"), [("n1", {"n1"}), ("n3", {"n2", "n3"})])
def test_a_backup_saves_the_named_history_and_does_not_count(records, node, saved):
    chosen = choose_history(CLUSTER, records, state_with(n1=RECOVERED), node)
    assert chosen.state.hosts.keys() == saved
    assert chosen.doubt.sentence.code == "several-clusters"


def test_a_backup_prefers_the_history_that_went_on():
    assert choose_history(CLUSTER, RECORDS, state_with(n1=RECOVERED), "").state.hosts.keys() == {"n1"}


def test_a_stranger_is_no_history_and_is_not_saved():
    state = state_with(n1=alone("n1"))
    assert find_doubt(CLUSTER, RECORDS, state) is None
    chosen = choose_history(CLUSTER, RECORDS, state, "")
    assert (chosen.state.hosts.keys(), chosen.doubt) == ({"n2", "n3"}, None)


def test_a_stranger_that_answers_alone_gives_no_backup_that_counts():
    state = state_with(n1=alone("n1"), n2=stopped_host("n2"), n3=stopped_host("n3"))
    assert "only n1 answers" in choose_history(CLUSTER, Records(), state, "").doubt.problem
