"""Say why a change cannot go on where the quorum is lost, or cannot be seen. Pure."""

from __future__ import annotations

from collections.abc import Collection

from ...errors import Refused
from ...observed import auth
from ...observed.data_loss import advise_recovery, advise_start, majority_readdressed
from ...observed.state import ClusterState, Data, quorum
from ...plan import gates
from .desired_state import DesiredState


def denied(want: DesiredState, now: ClusterState) -> Refused:
    """Say that nobody sees who has caught up: so members cannot be restarted one after the other."""
    return Refused(
        f"{want.cluster.name}: members have to restart, and etcd's auth does not let us see how they fare; "
        "nothing was changed",
        auth.advise_users(now.denied, want.cluster.paths.etcdctl),
        {name: auth.denial(name, now.hosts[name]) for name in now.denied},
    )


def stop_by_hand(want: DesiredState, now: ClusterState, names: Collection[str]) -> Refused:
    """The gate stops no member while there may be a quorum, not even one that has never come up."""
    return Refused(
        f"{want.cluster.name}: {', '.join(now.uncertain)} does not tell whether there is a quorum, "
        "so deploy stops no member; nothing was changed",
        f"run `sudo systemctl stop etcd` on {', '.join(names)}, then `deploy`",
        dict.fromkeys(names, "etcd does not serve, and systemd keeps starting it with a wrong unit"),
    )


def lost_quorum(want: DesiredState, now: ClusterState) -> Refused:
    """Say who is silent and why, and whose task that is; what cannot be told is said to be so."""
    reasons = {name: why for name in sorted(now.hosts) if (why := gates.silence(now, name))}
    if now.uncertain:
        hint = "`health` and `logs` tell more; a client certificate, a permission or time may be missing"
        if now.denied:
            hint = f"`start` starts who is down; {auth.advise_users(now.denied, want.cluster.paths.etcdctl)}"
        return Refused(
            f"{want.cluster.name}: it cannot be told whether there is a quorum; nothing was changed",
            hint,
            reasons,
        )
    if majority_readdressed(want.cluster, now):
        hint = advise_start(want.cluster, now)
        return Refused(f"{want.cluster.name} has lost its quorum; nothing was changed", hint, reasons)
    alive = sum(host.data is Data.MEMBER for host in now.hosts.values())
    enough = alive >= quorum(now.size(len(want.cluster.nodes)))
    hint = "`start`" if enough else advise_recovery(want.cluster, now)
    if enough and any(host.data is Data.MEMBER and host.told is None for host in now.hosts.values()):
        gone = " ".join(sorted(name for name, host in now.hosts.items() if host.data is not Data.MEMBER))
        hint = (
            f"put back the data of {gone}, then `deploy`; if it is lost, take {gone} out of the inventory for one "
            "deploy, which installs and starts the others, and replace that member then"
        )
    return Refused(f"{want.cluster.name} has lost its quorum; nothing was changed", hint, reasons)
