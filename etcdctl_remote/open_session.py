"""The composition root: inventory, hosts, lock, journal, made into the `Session` of a task."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

from .desired.inventory import reader
from .desired.inventory.model import ClusterSpec
from .errors import Interrupted, Problem, unwrapped
from .operations.user_interface import UserInterface
from .pki.keyring import Keyring

if TYPE_CHECKING:
    from .checked_session import Mode
    from .operations.session import Session
    from .plan.journal import Journal


@contextmanager
def session(
    path: Path,
    task: str,
    mode: Mode = "read",
    *,
    partial: bool = False,
    regaining: bool = False,
    adopting: bool = False,
    ui: UserInterface | None = None,
    arguments: Mapping[str, object] | None = None,
    meanwhile: Callable[[], object] = lambda: None,
) -> Iterator[Session]:
    """Connect to all hosts of an inventory, in one of three modes.

    `read`: the connections refuse every command that could change a host. `command`: they allow
    such commands, and the journal is written. `change`: in addition, the lock is taken on every host.

    Every mode refuses hosts of another cluster or installation: see `connect.ownership_checks`.

    With `partial`, the task continues without hosts that are unreachable, are not this cluster's, lack their
    `interface`, or cannot be locked; the session names them. Without it, one such host ends the task. A change
    always needs the lock on a majority.

    With `regaining`, hosts are recognised by the cluster's name alone: the local certificates may be another cluster's.
    With `adopting` too, and hosts may have an etcd of another installation. No other change runs during an adoption.

    `meanwhile` is called while the logins wait for the network: a task loads its modules there.
    """
    from .remote.fleet import Fleet

    ui, cluster = ui or UserInterface(), reader.load(path)
    with ExitStack() as stack:
        journal = None if mode == "read" else stack.enter_context(_run(cluster, task, arguments or {}, ui))
        # Before any connection is opened: a connection could reuse the number of a passphrase's file descriptor.
        keys = Keyring(cluster.pki.ca_key, ui.password)
        fleet, unreachable = Fleet.connect(
            cluster,
            read_only=mode == "read",
            require_all=False,
            password=ui.password,
            tell=ui.tell,
            meanwhile=lambda: (import_module(".checked_session", __package__), meanwhile()),
        )
        stack.enter_context(closing(fleet))
        from .checked_session import checked
        from .operations.session import Session

        connected = Session(cluster, fleet, journal, ui, unreachable, keys=keys)
        yield stack.enter_context(
            checked(connected, path, task, mode, partial=partial, regaining=regaining, adopting=adopting)
        )


@contextmanager
def _run(
    cluster: ClusterSpec, task: str, arguments: Mapping[str, object], ui: UserInterface
) -> Iterator[Journal]:
    """Write the start of a run into the journal, and how it ended, whatever ended it."""
    from .plan.journal import Journal, beside

    journal = Journal(beside(cluster.source), warn=ui.tell)
    try:
        journal.start(task, cluster.name, dict(arguments))
        yield journal
    except Problem as problem:
        journal.end(problem.exit_code, str(problem), problem.code)
        raise
    except BaseException as error:
        if isinstance(unwrapped(error), KeyboardInterrupt):
            journal.end(130, "interrupted", Interrupted.code)
        else:
            journal.end(1, f"{type(error).__name__}: {error}", "bug")
        raise
    journal.end(journal.exit)


@contextmanager
def offline(
    path: Path, task: str, arguments: Mapping[str, object], ui: UserInterface
) -> Iterator[tuple[ClusterSpec, Keyring]]:
    """Work with the certificates beside an inventory: the journal is kept, no host is asked."""
    with recorded(path, task, arguments, ui) as (cluster, _):
        yield cluster, Keyring(cluster.pki.ca_key, ui.password)


@contextmanager
def recorded(
    path: Path, task: str, arguments: Mapping[str, object], ui: UserInterface
) -> Iterator[tuple[ClusterSpec, Journal]]:
    """Load an inventory and open its journal. Contacts no host."""
    cluster = reader.load(path)
    with _run(cluster, task, arguments, ui) as journal:
        yield cluster, journal


def addressed(cluster: ClusterSpec, path: Path, ui: UserInterface) -> ClusterSpec:
    """Fill in the addresses that only the hosts know. Contacts no host if all are known."""
    if all(node.address or node.dns_name for node in cluster.nodes):
        return cluster
    with session(path, "read addresses", ui=ui) as opened:
        return opened.cluster
