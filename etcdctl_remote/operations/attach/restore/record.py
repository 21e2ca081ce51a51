"""The record of a restore on each host of an attached cluster.

`unfinished` is written before anything else. At the end it becomes `last`.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from typing import Annotated, Literal

from pydantic import Field, TypeAdapter, ValidationError

from ....backups.fields import Hex, Message, NodeName, matching
from ....desired.host.spec import DirSpec, FileSpec
from ....desired.inventory.model import ClusterSpec
from ....desired.layout import Layout
from ....errors import Refused, answered, gather
from ....plan.steps.data import ASIDE
from ....plan.steps.node import WriteFiles
from ....remote.host import Host
from ....values.codes import Coded
from ...session import Session
from ..locate import read_files

Task = Literal["restore", "recover", "restore --undo"]
Kind = Literal["unfinished", "last"]
Stamp = Annotated[str, matching("[0-9]{8}T[0-9]{6}")]


@dataclass(frozen=True)
class RestoreRun:
    """One run that gives all members other data."""

    task: Task
    source: Message
    """The name and checksum of the backup, or the node whose data it takes."""
    stamp: Stamp
    """When it began. The data that it replaces is kept under this name."""
    nodes: tuple[NodeName, ...]
    ids: Annotated[tuple[Hex, ...], Field(min_length=2)]
    """All ids that the cluster has had, and then its new one. So the longest list is the newest, whatever the clocks."""
    undoes: Stamp | None = None

    def __str__(self) -> str:
        what = {"restore": "restore", "recover": "recovery"}.get(self.task, "undo")
        return f"the {what} from {self.source} ({self.stamp}Z)"

    @property
    def cluster_id(self) -> int:
        return self.ids[-1]

    @property
    def aside(self) -> str:
        return f"{ASIDE}.{self.stamp}"

    def advice(self, cluster: ClusterSpec) -> str:
        """Say how it is ended, while it is unfinished."""
        undo = f"`restore --undo --confirm {cluster.name}`"
        if self.undoes:
            cancel = f"`sudo rm {path_of(cluster, 'unfinished')}` on every host"
            return f"run {undo} to finish it. If it has stopped nothing yet, {cancel} cancels it"
        if self.task == "recover":
            return f"run `recover --node {self.source} --confirm {cluster.name}` to finish it"
        return f"finish it by running the restore again with that same backup, or run {undo} to put the old data back"


@dataclass(frozen=True)
class Restores:
    """The newest records of all hosts."""

    unfinished: RestoreRun | None = None
    last: RestoreRun | None = None

    @property
    def ids(self) -> tuple[int, ...]:
        run = self.unfinished or self.last
        return run.ids if run else ()


def path_of(cluster: ClusterSpec, kind: Kind) -> str:
    """A host may run members of several clusters, on different ports."""
    return f"{Layout.OWN}/restore-{cluster.ports.client}.{kind}"


def writing(cluster: ClusterSpec, node: str, run: RestoreRun, kind: Kind) -> WriteFiles:
    """Return the step that writes a record."""
    path = path_of(cluster, kind)
    text = json.dumps({**asdict(run), "ids": [f"{id:x}" for id in run.ids]})
    return WriteFiles(node, f"write {path}", (FileSpec(path, text.encode()),), (DirSpec(Layout.OWN, 0o700),))


def read_restores(session: Session, *, strict: bool = False) -> Restores:
    """Unless `strict`, leave out a host whose records cannot be read."""
    cluster = session.cluster
    found, problems = answered(
        session.fleet.spread(session.fleet.hosts, lambda host: _read(cluster, host)), "observe"
    )
    if problems and strict:
        raise gather(problems, "read the record of the last restore")

    def newest(kind: Kind) -> RestoreRun | None:
        runs = (each.get(path_of(cluster, kind)) for each in found.values())
        ours = (run for run in runs if run and cluster.cluster_id in run.ids)
        return max(ours, key=lambda run: len(run.ids), default=None)

    unfinished, last = newest("unfinished"), newest("last")
    superseded = unfinished and last and len(unfinished.ids) < len(last.ids)
    return Restores(None if superseded else unfinished, last)


def refuse_unfinished(session: Session) -> None:
    """Refuse another change meanwhile."""
    if run := read_restores(session).unfinished:
        raise unfinished_refusal(session.cluster, run)


def unfinished_refusal(cluster: ClusterSpec, run: RestoreRun) -> Refused:
    """Say that this run has to be ended first."""
    return Refused(
        Coded("restore-unfinished", f"{run} has not finished; nothing was changed"), run.advice(cluster)
    )


def _read(cluster: ClusterSpec, host: Host) -> dict[str, RestoreRun]:
    runs = {}
    for path, content in read_files(
        host, "0", "whole", [path_of(cluster, "unfinished"), path_of(cluster, "last")]
    ).items():
        try:
            runs[path] = TypeAdapter(RestoreRun).validate_json(content)
        except ValidationError:
            raise Refused(
                f"{host.name}: {path} is damaged", f"run `sudo mv {path} {path}.aside` there"
            ) from None
    return runs
