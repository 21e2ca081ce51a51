"""No cause hides the advice on data, and no advice disturbs an unfinished change."""

from dataclasses import replace

from etcdctl_remote.engine.rollout.pending_change import put_aside_by_change
from etcdctl_remote.features.attach.installation.new_address import _with_consequences
from etcdctl_remote.features.status.report import status
from etcdctl_remote.features.status.selection import select
from etcdctl_remote.observed.diagnosis.log_reader import Failure
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.values.finding import Finding, Layer
from etcdctl_remote.values.fix import run
from tests.unit.observed.host_states import HANGING_HOST, cluster_spec, stopped_host


def outage_beside_expired_certificate(data):
    """Return the finding on the quorum. n3 runs with an expired certificate, and the others are stopped with `data`."""
    hosts = {name: stopped_host(name, data=data) for name in ("n1", "n2")} | {"n3": HANGING_HOST}
    report = status(cluster_spec(), ClusterState(hosts), cert_days={"n3": -1})
    (outage,) = (finding for finding in report.findings if finding.code == "no-quorum")
    return outage


def test_an_expired_certificate_does_not_hide_an_outage_of_stopped_members():
    assert outage_beside_expired_certificate(Data.MEMBER).fix.has_task("start")
    assert outage_beside_expired_certificate(Data.ABSENT).fix.has_task("recover")


def test_a_former_address_does_not_hide_the_wrong_data_of_its_member():
    moved = _with_consequences(Finding("new-address", "has another address").of("n3"))
    down = Finding("unhealthy", "is down").of("n3")
    wrong_data = Finding("wrong-data", "has the data of n1").of("n3")
    assert select([moved, down, wrong_data]) == (moved, wrong_data)


def test_a_member_change_that_only_the_records_show_puts_aside_the_advice_on_the_schedule():
    """Both are warnings. `deploy` could add the node again that the change has removed."""
    schedule = Finding("schedule-incomplete", "n2 has no timer", run("deploy"), layer=Layer.WARNING)
    change = Finding("member-change-unfinished", "remove-node has not finished", layer=Layer.WARNING)
    change = replace(change, explains=put_aside_by_change(["n3"]))
    assert select([schedule, change]) == (change,)


def test_an_outage_has_no_fix_of_its_own_if_unreadable_settings_hide_the_data():
    unreadable = Finding("needs-repair", "its settings are unknown", run("start"))
    facts = {"data": Data.UNKNOWN, "overrides": (unreadable,), "failure": Failure((), ended=True)}
    hosts = {name: stopped_host(name, **facts) for name in ("n1", "n2", "n3")}
    report = status(cluster_spec(), ClusterState(hosts), cert_days={})
    (outage,) = (finding for finding in report.findings if finding.code == "no-quorum")
    assert outage.problem == "there is no quorum until that is corrected"
    assert not outage.fix
