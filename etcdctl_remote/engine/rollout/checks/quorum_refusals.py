"""Explain why a change cannot continue when the quorum is lost or unknown. Pure."""

from collections.abc import Collection

from ....errors import Refused
from ....observed.diagnosis.data_loss import advise_recovery, advise_start, majority_readdressed, with_data
from ....observed.diagnosis.member_cause import describe_cause
from ....observed.member import auth
from ....observed.state import ClusterState, Data, quorum
from ....plan import conditions
from ....values.codes import Coded
from ..desired_state import DesiredState


def auth_refusal(desired: DesiredState, state: ClusterState) -> Refused:
    """Refuse a rolling restart when etcd's auth hides which members have caught up."""
    return Refused.unchanged(
        f"{desired.cluster.name}: members must restart, but etcd's auth keeps etcdctl-remote from checking their health",
        auth.advise_users(state.denied, desired.cluster.paths.etcdctl),
        {name: auth.denial(name, state.hosts[name]) for name in state.denied},
    )


def stop_by_hand(desired: DesiredState, state: ClusterState, names: Collection[str]) -> Refused:
    """Return a refusal that asks the operator to stop these members by hand.

    While the quorum is unknown, a deploy stops no member, not even one that has never served.
    """
    return Refused.unchanged(
        f"{desired.cluster.name}: etcd must be stopped on {', '.join(names)} to fix its unit, but deploy stops no member "
        f"while the quorum is unknown (no clear response from {', '.join(state.uncertain)})",
        f"stop it yourself: run `sudo systemctl stop etcd` on {', '.join(names)}, then `deploy`",
        dict.fromkeys(names, "etcd is not serving clients, and systemd keeps starting it with a wrong unit"),
    )


def _why_unhealthy(desired: DesiredState, state: ClusterState, name: str) -> str:
    return str(describe_cause(desired.cluster, state, name) or "") or conditions.why_unhealthy(state, name)


def lost_quorum(desired: DesiredState, state: ClusterState) -> Refused:
    """List the unhealthy members and the task that helps. An unknown quorum is reported as unknown."""
    reasons = {name: why for name in sorted(state.hosts) if (why := _why_unhealthy(desired, state, name))}
    if state.uncertain:  # these members may have a quorum that we cannot see
        hint = (
            "see `health` and `logs`. A client certificate or a permission may be missing, or the members may need "
            "more time"
        )
        if state.denied:  # etcd's auth denies our checks on these members
            hint = (
                "run `start` to start the members that are down. To get access: "
                f"{auth.advise_users(state.denied, desired.cluster.paths.etcdctl)}"
            )
        message = f"{desired.cluster.name}: cannot determine whether there is a quorum"
        return Refused.unchanged(Coded("quorum-unknown", message), hint, reasons)
    message = Coded("no-quorum", f"{desired.cluster.name} has lost its quorum")
    if majority_readdressed(desired.cluster, state):  # the addresses of too many members have changed
        return Refused.unchanged(message, advise_start(desired.cluster, state), reasons)
    majority_has_data = len(with_data(state)) >= quorum(state.voter_count(len(desired.cluster.nodes)))
    hint = "run `start`" if majority_has_data else str(advise_recovery(state))
    needs_install = any(host.data is Data.MEMBER and host.installed is None for host in state.hosts.values())
    if majority_has_data and needs_install:  # `start` cannot help a host that has data but no unit
        names = sorted(name for name, host in state.hosts.items() if host.data is not Data.MEMBER)
        without_data = " ".join(names)
        hint = (
            f"put back the data of {without_data}, then run `deploy`. If the data is lost, remove {without_data} "
            f"from the inventory for one deploy, which installs and starts the other members. Then replace {without_data}"
        )
    return Refused.unchanged(message, hint, reasons)
