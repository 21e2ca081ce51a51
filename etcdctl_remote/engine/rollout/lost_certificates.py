"""Advise how to get back the certificates of an existing cluster when their folder is gone.

A copy is best, because it has the keys of the CAs. The hosts have everything else.
"""

import shlex
from contextlib import suppress
from itertools import filterfalse

from ...desired.inventory.backup_locations import folder_path, is_address
from ...desired.inventory.model import ClusterSpec
from ...errors import Problem, Refused
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...plan.journal_entries import entries, journal_path, read_lines
from ...values.fix import Fix, by_hand, run, steps, when
from ..session.session import Session
from .desired_state import DesiredState
lazy from ...pki.copies import newest_copy

FROM_HOSTS = "`certs.restore --from-hosts`"
NEW_KEYS = steps(
    run("rotate-certs", ca=True).which("creates new CAs that are trusted alongside the old ones"),
    "it stops before each step that would lock applications out, and shows what they need first",
)


def advise_restore(cluster: ClusterSpec) -> Fix:
    """Advise restoring from a copy on this computer, or else from the hosts."""
    if command := _restore_command(cluster):
        return by_hand(f"run {command} to restore the certificates from their backup")
    from_hosts = run("certs.restore", from_hosts=True).remark(
        "to get everything except the CA keys from the hosts"
    )
    return steps(
        f"if the folder certs/{cluster.name} was moved, or you have a copy of it, put it back",
        when(
            "only if there is no copy",
            from_hosts.remark("(`certs.restore --from FILE` restores a file written by `certs.backup`)"),
        ),
    )


def require_certificates(session: Session) -> Generation:
    """Return the certificates on this computer; raises Refused if there are none."""
    return require_generation(session.cluster, session.certs.load())


def require_generation(cluster: ClusterSpec, generation: Generation | None) -> Generation:
    """Return the loaded certificates; raises Refused, with advice, if there are none."""
    if generation is None:
        raise Refused.unchanged(
            f"the certificates of {cluster.name} are not in certs/{cluster.name}",
            f"{advise_restore(cluster)}. For a new cluster, `certs.init` or `deploy` creates them",
        )
    return generation


def ca_key_is_lost(session: Session) -> bool:
    """Whether the certificates are on this computer, but the key of their client CA is lost."""
    with suppress(Problem):
        generation = session.certs.load()
        return generation is not None and generation.authorities.client.key_lost
    return False


def store_is_lost(session: Session) -> bool:
    """Whether a cluster was deployed from here, and its certificates are not here any more."""
    with suppress(Problem):
        return session.certs.store().load() is None and was_deployed(session.cluster)
    return False


def was_deployed(cluster: ClusterSpec) -> bool:
    """Whether this inventory's journal has steps on hosts after the last successful `destroy`."""
    task_of_run: dict[str, object] = {}
    has_steps = False
    for entry in entries(read_lines(journal_path(cluster.source))):
        run = str(entry.get("run"))
        event = entry.get("event")
        if event == "start":
            task_of_run[run] = entry.get("task")
        has_steps = has_steps or event == "step"
        if event == "end" and entry.get("exit") == 0 and task_of_run.get(run) == "destroy":
            has_steps = False
    return has_steps


def refuse_lacking(cluster: ClusterSpec, generation: Generation) -> None:
    """Refuse new CAs while a node has no certificates here, and the old CA that must sign them has lost its key."""
    lacking = [
        node.name
        for node in cluster.nodes
        for kind in Kind
        if (node.name, kind) not in generation.leaves and generation.authorities.signer(kind).key_lost
    ]
    if names := list(dict.fromkeys(lacking)):
        raise Refused.unchanged(
            f"the certificates of {', '.join(names)} are not on this computer, and the CA key to sign new ones is lost",
            f"run {FROM_HOSTS} if the hosts still have them. Otherwise remove those nodes until the new CAs are in "
            f"place: run {', '.join(f'`remove-node --name {name}`' for name in names)}, then `rotate-certs --ca`. "
            "When that has finished, put the nodes back into the inventory and run `add-node`",
        )


def refuse_lost(desired: DesiredState, state: ClusterState) -> None:
    """Refuse to create a CA for an existing cluster: it would lock out every member and client."""
    cluster = desired.cluster
    members = [
        name
        for name, host in sorted(state.hosts.items())
        if host.marker and host.marker.cluster == cluster.name
    ]
    if desired.generation.new_authorities and members:
        raise Refused.unchanged(
            f"{', '.join(members)} {'is a member' if len(members) == 1 else 'are members'} of {cluster.name}, but there is "
            "no CA on this computer",
            advise_restore(cluster),
        )


def _restore_command(cluster: ClusterSpec) -> str:
    """Return the command that restores the newest local copy from `certs.backup` or `backup --with-pki`; empty if none."""
    folder = cluster.source.absolute().parent / "certs"
    if archives := sorted(folder.glob(f"{cluster.name}-*T*Z.tar.age")):  # NAME-TIMESTAMP: the newest is last
        return f"`certs.restore --from {shlex.quote(str(archives[-1]))}`"
    files = {}
    for place in filterfalse(is_address, cluster.backup.to):
        backups = folder_path(place, cluster.source)
        with suppress(OSError):
            files[str(backups)] = [file.name for file in backups.iterdir()]
    copy = newest_copy(files, cluster.name)
    return copy.command if copy else ""
