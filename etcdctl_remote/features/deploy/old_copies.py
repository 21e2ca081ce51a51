"""The other copies of the data on a host, which `destroy --delete-data` deletes too: the timer's backups, and moved data.

They hold every secret of the cluster in plain text. They may also be all that is left of it, so deleting them is a danger.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import filterfalse

from ... import scripts
from ...desired.host import schedule
from ...desired.host.identity import Identity
from ...desired.inventory.model import ClusterSpec
from ...engine.session.session import Session
from ...plan.steps.data import ASIDE
from ...plan.steps.node import Remove
from ...remote.host import Command, Host
from ...values.dangers import Circumstance, Danger
from ...values.quantities import join_words, pluralize
from .past_destroys import DATE


@dataclass(frozen=True)
class OldCopies:
    """The paths on one host."""

    backup_files: tuple[str, ...] = ()
    moved_aside: tuple[str, ...] = ()
    of_other_clusters: tuple[str, ...] = ()
    """Moved data that stays."""

    @property
    def backups(self) -> list[str]:
        """The backups' names, oldest first."""
        names = (path.rpartition("/")[2] for path in self.backup_files)
        return sorted({name[: name.rindex(".db")] + ".db" for name in names})


def read_old_copies(session: Session, installed: Collection[str]) -> Mapping[str, OldCopies]:
    """Ask every host. `installed` names those that have our installation; the others may have had it."""
    cluster = session.cluster
    values = (schedule.folder(cluster), cluster.name, *cluster.paths.directories)
    about = "look for backups, and for data that was moved aside"
    command = Command(scripts.load("deploy/old_copies"), values, about, writes=False)

    def read(host: Host) -> OldCopies:
        answer = scripts.sections(host.run(command).text)
        return _select(cluster, answer, is_installed=host.name in installed)

    return session.fleet.each(read)


def _select(cluster: ClusterSpec, answer: Mapping[str, list[str]], *, is_installed: bool) -> OldCopies:
    """Take only the names that tasks and the timer give, and only from a host that has or had this cluster."""
    stem = re.escape(f"{schedule.folder(cluster)}/{cluster.name}")
    backup_name = re.compile(rf"{stem}-{DATE.pattern}Z\.db(\.json|\.keep)?")
    backup_files = tuple(filter(backup_name.fullmatch, answer.get("backups", ())))
    owners = dict(_owners(cluster, answer.get("aside", ())))
    if not (is_installed or backup_files or cluster.name in owners.values()):
        return OldCopies()

    def stays(path: str) -> bool:
        goes_with_our_data = is_installed and path.rpartition("/")[0] in cluster.paths.directories
        return owners[path] not in ("", cluster.name) and not goes_with_our_data

    return OldCopies(
        backup_files,
        moved_aside=tuple(filterfalse(stays, owners)),
        of_other_clusters=tuple(filter(stays, owners)),
    )


def _owners(cluster: ClusterSpec, lines: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Pair each folder that a task has moved aside with its cluster's name; empty if it has no identity."""
    directory = "|".join(map(re.escape, cluster.paths.directories))
    moved_name = re.compile(rf"({directory})(\.{DATE.pattern}|/{ASIDE}\.[A-Za-z0-9-]+)")
    for line in lines:
        path, _, identity = line.partition("\t")
        if moved_name.fullmatch(path):
            yield path, _cluster_of(identity)


def _cluster_of(identity: str) -> str:
    try:
        return Identity.decode(identity.encode()).cluster
    except ValueError:
        return ""


def deletion_steps(cluster: ClusterSpec, node: str, copies: OldCopies) -> Iterator[Remove]:
    if names := copies.backups:
        folder = schedule.folder(cluster)
        title = f"delete the timer's backups in {folder}: {', '.join(names)}"
        yield Remove(node, title, copies.backup_files, parents=(folder,))
    for path in copies.moved_aside:
        yield Remove(node, f"delete {path}", (path,))


def deletion_dangers(by_node: Mapping[str, OldCopies]) -> Iterator[Danger]:
    for node, copies in by_node.items():
        backups = [f"{pluralize(len(copies.backups), 'backup')} of its timer"] if copies.backups else []
        if lost := [*backups, *copies.moved_aside]:
            yield Danger(Circumstance.DELETES_BACKUPS, f"{node}: this also DELETES {join_words(lost)}")


def kept_notes(by_node: Mapping[str, OldCopies]) -> Iterator[str]:
    for node, copies in by_node.items():
        for path in copies.of_other_clusters:
            yield f"{node}: {path} is kept: it holds the data of another cluster"
