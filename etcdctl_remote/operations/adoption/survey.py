"""Look at all hosts of another installation, and refuse a cluster that cannot be adopted as it is."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, UsageError, gather, unchanged
from ...observed.state import ClusterState
from ...pki.inspect import lacking_names
from ...pki.keyring import Passphrase
from ...pki.profiles import node_profiles
from ...remote.fleet import Fleet
from ...remote.host import Host
from ...values.codes import Coded
from ...values.secret import Login
from ..rollout.stability import look_again
from .installation import Installation, look

Found = Mapping[str, Installation]
"""By node; by SSH host while there is no inventory."""


def survey(fleet: Fleet, names: Collection[str], password: Passphrase) -> dict[str, Installation]:
    """Look at these hosts. If etcd's auth is on, get root's `password`, and look again with it."""
    found = _survey(fleet, names, None)
    if not any(each.auth for each in found.values()):
        return found
    found = _survey(fleet, names, root_login(password))
    if any(each.member.denied for each in found.values()):
        raise UsageError(
            "etcd does not accept that password of its root user; nothing was changed",
            "run the task again with the right one; `--root-password` says where it is read from",
        )
    return found


def root_login(password: Passphrase) -> Login:
    """Return root's login. The password is read once, and never stored."""
    return Login("root", password.get("of etcd's root user"))


def _survey(fleet: Fleet, names: Collection[str], root: Login | None) -> dict[str, Installation]:
    """One refusal names all hosts that cannot be adopted."""

    def ask(host: Host) -> Installation:
        return look_again(lambda: look(host, root), lambda found: found.member.health.stalled)

    answers = fleet.spread({name: fleet.hosts[name] for name in names}, ask)
    if failures := {name: each for name, each in answers.items() if isinstance(each, Exception)}:
        raise unchanged(gather(failures, "adopt"))
    return {name: each for name in names if isinstance(each := answers[name], Installation)}


@contextmanager
def refusing(hint: str = "") -> Iterator[None]:
    """Turn the ValueError of a layout that cannot be adopted into a refusal."""
    try:
        yield
    except ValueError as error:
        raise unchanged(Refused(Coded("not-adoptable", str(error)), hint)) from None


def refuse_unhealthy(now: ClusterState) -> None:
    """Refuse two clusters, a learner, and a member that does not serve. Hosts that were not named are not judged."""
    silent = {name: host for name, host in now.hosts.items() if not host.health.ok}
    with refusing("fix that, then run the task again. To find and repair the fault, see `help attached`"):
        if len(now.cluster_ids) > 1:
            groups = " and ".join(", ".join(names) for names in now.cluster_ids.values())
            raise ValueError(f"the hosts belong to different clusters: {groups}")
        for name, host in silent.items():
            why = host.endpoint_error or host.members_error or "it has no leader"
            quorum = "" if now.has_quorum else ", and there is no quorum"
            raise ValueError(f"the member on {name} does not serve{quorum}: {why}")
        for member in now.members:
            if member.learner or not member.started:
                state = "is a learner" if member.learner else "has never started"
                raise ValueError(
                    f"the member {member.name or f'{member.id:x}'} {state}: promote or remove it first"
                )
        if alarms := {kind for end in now.endpoints.values() for _, kind in end.alarms}:
            raise ValueError(f"the alarm {' and '.join(sorted(alarms))} is active")


def refuse_unfit_certificates(cluster: ClusterSpec, found: Found) -> None:
    """Refuse members that trust different CAs, and certificates with which our tasks could not reach a member."""
    with refusing("issue new certificates with the tool that installed the cluster, then run the task again"):
        if len({tuple(each.certificates.trusted.items()) for each in found.values()}) > 1:
            raise ValueError("the members trust different CAs")
        for node in (node for node in cluster.nodes if node.address and node.name in found):
            for kind, file in found[node.name].certificates.leaves.items():
                if lacking := lacking_names(file.leaf, node_profiles(cluster, node)[kind]):
                    raise ValueError(f"{node.name}: {file.path} is not valid for {', '.join(lacking)}")
