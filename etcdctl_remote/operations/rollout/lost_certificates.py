"""How an operator comes back to the certificates of a cluster that exists, where the folder with them is gone.

A copy is best: it has the keys of the CAs. Without one the hosts have all the rest.
"""

from __future__ import annotations

import shlex
from contextlib import suppress

from ...backups.certificates import certificates
from ...backups.open import store_of
from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.places import is_address
from ...errors import Problem, Refused
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...plan.entries import entries
from ...plan.journal import beside, lines
from ..session import Session
from .desired_state import DesiredState

FROM_HOSTS = "`certs.restore --from-hosts`"


NEW_KEYS = (
    "`rotate-certs --ca` makes new CAs, trusted beside the old ones, and stops before each step that would cut off "
    "applications: it says what they need first"
)


def advise_restore(cluster: ClusterSpec) -> str:
    """Name the copy that is on this computer; where none is, what the hosts hold."""
    if there := _copy(cluster):
        return f"{there} puts the copy back that is there"
    return (
        f"if the folder certs/{cluster.name} was moved, or there is a copy of it, put it back. Only if there is none: "
        f"{FROM_HOSTS} takes them from the hosts, all but the keys of the CAs (`certs.restore --from FILE` takes them from "
        "a file of `certs.backup`)"
    )


def require_certificates(session: Session) -> Generation:
    """Return the certificates this laptop has; Refused if it has none."""
    return required(session.cluster, session.held())


def required(cluster: ClusterSpec, held: Generation | None) -> Generation:
    """Return what a store has loaded; Refused, with the way to get them back, if it has no certificates."""
    if held is None:
        raise Refused(
            f"there are no certificates of {cluster.name} here, in certs/{cluster.name}; nothing was changed",
            f"{advise_restore(cluster)}; for a new cluster `certs.init` makes them, or `deploy`",
        )
    return held


def keyless(session: Session) -> bool:
    """Whether certificates are here, and of a CA that should sign here no key."""
    with suppress(Problem):
        held = session.held()
        return held is not None and held.authorities.client.key_lost
    return False


def gone(session: Session) -> bool:
    """Whether a cluster was deployed from here, and its certificates are not here any more."""
    with suppress(Problem):
        return session.held() is None and deployed(session.cluster)
    return False


def deployed(cluster: ClusterSpec) -> bool:
    """Whether this inventory's journal tells of steps on hosts, after the last `destroy` that ended well."""
    tasks: dict[str, object] = {}
    found = False
    for entry in entries(lines(beside(cluster.source))):
        run, event = str(entry.get("run")), entry.get("event")
        if event == "start":
            tasks[run] = entry.get("task")
        found = found or event == "step"
        if event == "end" and entry.get("exit") == 0 and tasks.get(run) == "destroy":
            found = False
    return found


def refuse_lacking(cluster: ClusterSpec, held: Generation) -> None:
    """Refuse new CAs while a node has no certificates here: the CA that would have to sign them first has lost its key."""
    lacking = [
        node.name
        for node in cluster.nodes
        for kind in Kind
        if (node.name, kind) not in held.leaves and held.authorities.signer(kind).key_lost
    ]
    if names := list(dict.fromkeys(lacking)):
        raise Refused(
            f"the certificates of {', '.join(names)} are not here, and the key that could sign others is lost; nothing was "
            "changed",
            f"{FROM_HOSTS} takes them from a host that has them. One that has none has to wait for the new CAs: "
            f"{', '.join(f'`remove-node --name {name}`' for name in names)}, then `rotate-certs --ca`; once that is done "
            "put it back into the inventory, and `add-node`",
        )


def refuse_lost(want: DesiredState, now: ClusterState) -> None:
    """Refuse a new CA for a cluster that exists: it would lock everybody out."""
    cluster = want.cluster
    members = [
        name
        for name, host in sorted(now.hosts.items())
        if host.marker and host.marker.cluster == cluster.name
    ]
    if want.generation.new_authorities and members:
        raise Refused(
            f"{', '.join(members)} {'is a member' if len(members) == 1 else 'are members'} of {cluster.name}, but there is "
            "no CA on this laptop; nothing was changed",
            advise_restore(cluster),
        )


def _copy(cluster: ClusterSpec) -> str:
    """Spell the command for the newest copy in the places where `certs.backup` and `backup --with-pki` leave them."""
    folder = cluster.source.absolute().parent / "certs"
    if found := sorted(folder.glob(f"{cluster.name}-*T*Z.tar.age")):
        return f"`certs.restore --from {shlex.quote(str(found[-1]))}`"
    with suppress(Problem):
        stores = [store_of(place, cluster.source) for place in cluster.backup.to if not is_address(place)]
        if copy := certificates(stores, cluster.name):
            return copy.way
    return ""
