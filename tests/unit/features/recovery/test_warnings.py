"""What a restore or a recovery says about data, where no code tells it."""

from dataclasses import replace
from types import SimpleNamespace

from etcdctl_remote.engine.installation.ours import _certificate_notes
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.recovery import recover
from etcdctl_remote.observed.state import ClusterState
from tests.simulation.endings import allow_rebuilds, deployed_site, take_simulated_backups
from tests.unit.observed.host_states import NAMES, serving_host


def test_a_restore_onto_other_hosts_warns_of_the_old_members(make_deployment):
    deployment = make_deployment()
    session, cluster = deployment.session(), deployment.cluster
    session = replace(session, access=replace(session.access, proven_by_host=False))

    def notes(nodes):
        desired = SimpleNamespace(cluster=replace(cluster, nodes=nodes), generation=session.certs.load())
        return str(list(_certificate_notes(session, desired)))

    elsewhere = tuple(replace(node, address=f"192.0.2.{node.name[1:]}") for node in cluster.nodes)
    assert "two live clusters" in notes(elsewhere)
    assert "two live clusters" not in notes(cluster.nodes)


def test_a_restore_that_leaves_a_client_out_says_that_its_data_is_in_use(tmp_path, monkeypatch):
    terminal = deployed_site(tmp_path, monkeypatch, with_auth=False)
    allow_rebuilds(terminal.world)
    take_simulated_backups(terminal, tmp_path, monkeypatch)("old")
    terminal.world.site.away.add("app1")
    answer = terminal.run("restore --from old")
    assert answer.code
    assert "its data is in use" in answer.out + answer.err


def test_recover_says_why_it_advises_no_member(monkeypatch):
    def refuse(survey, request):
        raise Refused("the histories differ")

    monkeypatch.setattr(recover, "choose_member", refuse)
    warnings = []
    state = ClusterState({name: serving_host(name, None, leader=0) for name in NAMES})
    survey = SimpleNamespace(state=state, session=SimpleNamespace(ui=UserInterface(warn=warnings.append)))
    assert recover._source_to_advise(survey) == ""
    assert "the histories differ" in str(warnings)
