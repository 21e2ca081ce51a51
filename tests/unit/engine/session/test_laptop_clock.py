"""A wrong clock on this computer is reported before anything is decided by it.

The clock counts as wrong if most nodes disagree with it. A *deployment* is a simulated cluster of n1 to n3 with its
certificate store. Its `rotate` runs `rotate-certs`, and `FORCED` renews every certificate.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.profiles import Kind
from tests.simulation.clocks import set_node_clocks
from tests.simulation.deployment import FORCED, DeploymentFactory, days_ago
from tests.simulation.fake_hosts import cluster_spec, fake_session

HOUR = 3600.0
THREE_YEARS = 9e7  # nearly three years, in seconds
TOLERATED = 300  # seconds of difference between two clocks


# `ahead` has each node's lead over this computer's clock, in seconds.
@pytest.mark.parametrize("ahead", [(-HOUR,) * 3, (THREE_YEARS, THREE_YEARS, 0.0), (400.0, -400.0, 1.0)])
def test_local_clock_that_disagrees_with_most_nodes_is_refused(
    make_deployment: DeploymentFactory, monkeypatch: pytest.MonkeyPatch, ahead: tuple[float, ...]
) -> None:
    deployment = make_deployment()
    set_node_clocks(deployment, monkeypatch, *ahead)
    before = deployment.stored_certificates
    disagreeing = [f"n{number}" for number, seconds in enumerate(ahead, 1) if abs(seconds) > TOLERATED]

    for run in (
        lambda: deployment.rotate(FORCED),
        deployment.rotate,
        lambda: deployment.rotate(FORCED, dry_run=True),
        lambda: deployment.replace_ca(confirm="demo"),
    ):
        with pytest.raises(Refused, match=r"this computer's clock \(.* UTC\) disagrees with") as caught:
            run()
        assert sorted(caught.value.hosts) == disagreeing
        assert "timedatectl" in caught.value.hint

    assert deployment.stored_certificates == before
    assert deployment.shown == []  # no plan was shown


def test_ca_expired_only_by_a_wrong_local_clock_is_not_replaced(
    make_deployment: DeploymentFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise all members would restart together without need."""
    deployment = make_deployment(born=days_ago(4000))  # by this computer's clock, the CA has expired
    set_node_clocks(deployment, monkeypatch, *[-4000 * 24 * HOUR] * 3)  # by the nodes' clocks, it is new
    with pytest.raises(Refused, match=r"this computer's clock \(.* UTC\) disagrees with"):
        deployment.rotate(confirm="demo")


def test_one_node_with_a_wrong_clock_does_not_block_rotation(
    make_deployment: DeploymentFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment = make_deployment()
    set_node_clocks(deployment, monkeypatch, 200.0, -200.0, 10 * HOUR)
    assert deployment.rotate(FORCED)


@pytest.mark.parametrize(
    ("ahead", "refused"),
    [
        pytest.param((-HOUR,) * 3, True, id="not yet valid on all nodes"),
        pytest.param((THREE_YEARS,) * 3, True, id="expired on all nodes"),
        pytest.param((-HOUR, 0.0, 0.0), False, id="not yet valid on only one node"),
        pytest.param((HOUR,) * 3, False, id="valid although all nodes are ahead"),
    ],
)
def test_certificates_issued_under_a_wrong_clock_are_not_saved(
    tmp_path: Path, ahead: tuple[float, ...], refused: bool
) -> None:
    session = replace(fake_session(), cluster=replace(cluster_spec(), source=tmp_path / "inventory.yaml"))
    names = (node.name for node in session.cluster.nodes)
    # `asked_at` is this computer's time when the host reported its `clock`. Only their difference counts.
    hosts = {
        name: HostState(name, clock=1e9 + seconds, asked_at=1e9)
        for name, seconds in zip(names, ahead, strict=True)
    }
    session.contact.last_seen.update(hosts)
    generation = session.certs.prepare()

    if not refused:
        session.certs.issue(generation)
        assert session.certs.load()
        return
    for run in (session.certs.sign, session.certs.save, session.certs.issue):
        with pytest.raises(Refused, match=r"this computer's clock \(.* UTC\) disagrees with"):
            run(generation)
    assert session.certs.load() is None


def test_other_nodes_expired_certificates_do_not_block_a_renewal(tmp_path: Path) -> None:
    """They have expired by this computer's clock too, so they are no sign of a wrong clock."""
    session = replace(fake_session(), cluster=replace(cluster_spec(), source=tmp_path / "inventory.yaml"))
    store = session.certs.store()
    names = [node.name for node in session.cluster.nodes]
    store.save(store.prepare(session.cluster, days_ago(2000)))
    # All clocks agree.
    session.contact.last_seen.update({name: HostState(name, clock=1e9, asked_at=1e9) for name in names})

    session.certs.issue(session.certs.prepare(Due(only=names[:1])))

    stored = session.certs.load()
    assert stored
    # Only the first node's certificate is renewed.
    assert [stored.leaf(name, Kind.PEER).not_after > days_ago(0) for name in names] == [True, False, False]
