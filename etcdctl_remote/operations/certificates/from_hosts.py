"""Take a cluster's certificates back from its hosts, where the folder is lost and there is no copy of it.

Dangers, and what is done about them:

- Another cluster's certificates come in the place of ours: hosts have to say the cluster's name, and one token.
- What is there has something that the hosts do not: it is moved aside, never deleted.
- The keys of the CAs are lost: what comes back works, and signs nothing; the way to new CAs is told.
- A CA that one host alone trusts comes to be trusted by all: refused unless all hosts trust the same.
- Private keys are carried here: not where sudo keeps what commands print.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...errors import CommandFailed, Failed, Refused, UsageError, none_reached
from ...observed.state import HostState
from ...pki import from_nodes
from ...pki.archive import Archive, write
from ...pki.from_nodes import NAMES, Files
from ...pki.generation import Generation
from ...remote.host import Command, Host
from ...remote.sudo_log import LOOK, recording
from ..ownership import identity_path, named, token_of
from ..rollout import lost_certificates
from ..session import Session
from .backup import signing_key_file, staged, swap_in


@dataclass(frozen=True)
class Result:
    """What was done."""

    done: str = ""
    """Empty: nothing was to do."""
    notes: tuple[str, ...] = ()


def restore_from_hosts(session: Session, now: datetime) -> Result:
    """Write what the hosts hold as the certificates of this cluster; what was there is moved aside."""
    if not session.fleet.hosts:
        raise none_reached(session.unreachable)
    cluster, store = session.cluster, session.store()
    seen = session.observe({node.name: (identity_path(cluster),) for node in cluster.nodes})
    hosts = {name: host for name, host in seen.hosts.items() if named(cluster, host) and host.told}
    token = _token(session, hosts)
    if _store_is_complete(session, token):
        return Result()
    files = session.fleet.each(lambda host: _read(host, hosts[host.name]), hosts, "read certificates")
    with staged(store) as restored:
        write(Archive(cluster.name, signing_key_file(store.root)), restored.root)
        generation = from_nodes.save(restored, cluster, token, files)
        done = swap_in(store, restored.root, now)
    session.remember(generation, seen)
    return Result(
        f"{done}, out of what {' '.join(files)} hold",
        tuple(_notes(cluster, generation, files, seen.unreachable)),
    )


def _token(session: Session, hosts: Mapping[str, HostState]) -> str:
    """Return the token on which all hosts of this cluster agree."""
    tokens = {name: token for name, host in hosts.items() if (token := token_of(host))}
    if not tokens:
        raise Refused(
            f"no host that answers has certificates of {session.cluster.name}; nothing was changed",
            "`deploy` makes them for a new cluster",
        )
    if len(set(tokens.values())) > 1:
        raise Refused(
            f"the hosts are of several clusters that are called {session.cluster.name}; nothing was changed",
            "take those that are another one's out of the inventory, and run it again",
            {name: f"its unit has the cluster token {token}" for name, token in sorted(tokens.items())},
        )
    return next(iter(tokens.values()))


def _store_is_complete(session: Session, token: str) -> bool:
    """Whether the certificates of this very cluster are here, and with what signs new ones."""
    with suppress(UsageError):
        held = session.held()
        if held and held.token == token:
            return not held.authorities.client.key_lost
    return False


def _read(host: Host, seen: HostState) -> Files:
    """Read the certificates and keys of one host; Refused where its sudo would record them."""
    kept = recording(host.run(LOOK).text.splitlines())
    if kept and kept.printed:
        raise Refused(
            f"{host.name}: sudo records what commands print there: its log would keep the keys", kept.way_out
        )
    place = f"{seen.told.config if seen.told else ''}/pki/current"
    about = f"read the certificates in {place}"
    command = Command(scripts.load("observe/read_files"), (place, *NAMES), about=about, writes=False)
    try:
        lines = (line.partition("|") for line in host.run(command).text.splitlines())
        files = {name: base64.b64decode(coded, validate=True) for name, _, coded in lines if name in NAMES}
    except CommandFailed as error:
        raise Failed(error.message, from_nodes.LEAVE_OUT) from error
    except ValueError:  # its text would hold a key
        raise Failed(
            f"{host.name}: read certificates: the answer was not understood", "run it again"
        ) from None
    from_nodes.refuse_unreadable(host.name, files)
    return files


def _notes(
    cluster: ClusterSpec, held: Generation, files: Mapping[str, Files], unreachable: Mapping[str, str]
) -> list[str]:
    other = f"it does not say that it is of {cluster.name}"
    left = [node.name for node in cluster.nodes if node.name not in files]
    notes = [f"{name} was left out: {unreachable.get(name, other)}" for name in left]
    if not held.authorities.client.outside:
        notes += [
            "all works as before, but nothing new can be signed, for the keys of the CAs are lost: "
            f"{lost_certificates.NEW_KEYS}. Which applications there are is not known here any more"
        ]
    return notes
