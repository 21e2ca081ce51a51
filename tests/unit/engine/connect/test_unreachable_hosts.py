"""A task needs every host, but n3 is unreachable. The error advises the command that replaces or removes n3."""

from typing import Any

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.engine.connect import unreachable_hosts
from etcdctl_remote.engine.rollout import lost_certificates
from etcdctl_remote.errors import HostKeyRefused, Problem, Unreachable
from etcdctl_remote.observed.state import ClusterState, HostState
from tests.simulation.fake_hosts import CannedHost, fake_session
from tests.unit.observed.host_states import BLANK_HOST, hosts_without, inventory_of

GONE = Unreachable("n3: no route to host", "see that the host is up")


def hint_for(spec: ClusterSpec, hosts: dict[str, HostState], problem: Problem = GONE) -> str:
    """Return the error's hint if these hosts are observed, and n3 fails with this problem."""
    session: Any = fake_session(*map(CannedHost, hosts), unreachable={"n3": problem}, spec=spec)

    # A session is frozen, so copy it into a subclass with another `observe`.
    class FixedSession(type(session)):  # type: ignore[misc]
        def observe(self, *_: object) -> ClusterState:
            return ClusterState(hosts, {"n3": "no route to host"})

    fixed = FixedSession(**{name: getattr(session, name) for name in session.__dataclass_fields__})
    return unreachable_hosts.explain_unreachable(fixed).hint


def test_hint_for_a_lost_host_names_replace_node_or_remove_node(monkeypatch: pytest.MonkeyPatch) -> None:
    four = inventory_of("n1", "n2", "n3", "n4")
    three = inventory_of("n1", "n2", "n3")
    replace_hint = (
        "see that the host is up; if n3 is lost permanently, run `replace-node --name n3 --with n4`"
    )
    remove_hint = "see that the host is up; if n3 is lost permanently, run `remove-node --name n3`"

    # `hosts_without("n3")` are the healthy n1 and n2. If the inventory has a blank n4, that host can replace n3.
    assert hint_for(four, hosts_without("n3", n4=BLANK_HOST)) == replace_hint
    assert hint_for(three, hosts_without("n3")).startswith(remove_hint)

    # Without the CA's key, n4 could get no certificates.
    monkeypatch.setattr(lost_certificates, "ca_key_is_lost", lambda session: True)
    assert hint_for(four, hosts_without("n3", n4=BLANK_HOST)).startswith(remove_hint)


def test_no_removal_hint_for_a_new_cluster_or_a_host_key_error() -> None:
    fresh = {name: HostState(name) for name in ("n1", "n2")}
    assert hint_for(inventory_of("n1", "n2", "n3"), fresh) == "see that the host is up"
    key_error = HostKeyRefused("n3: unknown key", "`ssh-keyscan`")
    assert hint_for(inventory_of("n1", "n2", "n3"), hosts_without("n3"), key_error) == "`ssh-keyscan`"
