"""Check that the hosts in an inventory belong to its cluster. Every task does this first.

An inventory may be a half-edited copy, or name hosts that run an etcd of another installation. Without this
check a task would show, back up or stop another cluster, or advise replacing it with an empty one.
"""

from ... import scripts
from ...desired.host.identity import Identity
from ...desired.layout import Layout
from ...remote.host import Command, Host
from ..session.session import Session
from ..session.task_policy import StoreUse, TaskPolicy

SECONDS = 10.0
"""Seconds for a host to report its cluster. A slower host is not refused, because the task may be meant to fix it."""


def refuse_foreign_hosts(session: Session, policy: TaskPolicy) -> Session:
    """Refuse hosts of another cluster or installation.

    If the task does not need all hosts, and some belong to this cluster, the foreign ones are only left out.
    """
    # Our store has the token that our units have. A task that adopts or replaces the store can only compare the name.
    by_name = policy.adopts or policy.store is StoreUse.REPLACES
    generation = session.certs.readable()
    token = generation.token if generation and not by_name else None
    if token and _all_ours(session, token):
        return session.with_proven_store()
    from .other_owners import keep_own_hosts  # noqa: PLC0415 (needed only if the quick check fails)

    return keep_own_hosts(session, policy, token, timeout=SECONDS)


def _all_ours(session: Session, token: str) -> bool:
    """Whether the hosts that answer in time have our token and our name, and nothing unfinished.

    This common case needs no whole observation. The script prints nothing if a member change, restore or upgrade is open.
    """
    cluster = session.cluster
    traces = (Layout.PENDING_CHANGE, cluster.paths.restore_note, Layout.release(cluster.version))
    arguments = (*cluster.paths.arguments, *traces)
    command = Command(
        scripts.load("observe/owner"), arguments, about="observe", writes=False, timeout=SECONDS
    )

    def is_ours(host: Host) -> bool:
        return shows_owner(host.run(command).text, cluster.name, token)

    verdicts, _ = session.fleet.ask_all(is_ours, "observe")
    return bool(verdicts) and all(verdicts.values())


def shows_owner(output: str, cluster: str, token: str) -> bool:
    """Whether the marker (the identity file) names `cluster`, and the unit's last token, which etcd uses, is `token`."""
    answer = scripts.sections(output)
    marker = "\n".join(answer.get("marker", []))
    try:
        identity = Identity.decode(marker.encode("utf-8", "replace"))
    except ValueError:
        return False
    return identity.cluster == cluster and answer.get("installed", [])[-1:] == [f"token={token}"]
