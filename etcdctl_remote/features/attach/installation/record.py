"""The record of a restore on each host of an attached cluster: a `RestoreNote`, and all IDs that the cluster has had.

A restore changes the cluster ID, and only these IDs tie the new data to an inventory with an older one. A run (a restore,
recovery or undo) writes the file `unfinished`, and replaces it with `last` at its end. The most advanced host decides.
"""

import json
from collections.abc import Collection, Iterable, Mapping
from dataclasses import asdict, dataclass, field, replace
from functools import cache
from hashlib import sha256
from typing import Annotated, Literal, get_args

from pydantic import AfterValidator, Field, TypeAdapter, ValidationError

from ....desired.host.spec import DirSpec, FileSpec
from ....desired.inventory.model import ClusterSpec, MemberPlace
from ....desired.inventory.value_checks import NAME
from ....desired.layout import Layout
from ....engine.rollout.host_notes import RunPhase, check_stamp
from ....engine.rollout.restore_state import RestoreNote
from ....engine.session.session import Session
from ....errors import Refused, gather
from ....observed.host.owners_files import ROOT, read_files
from ....plan.steps.node import WriteFiles
from ....remote.host import Host
from ....values import untrusted
from ...backups.stored.manifest_fields import Hex, Message, NodeName

Kind = Literal["unfinished", "last"]
Stamp = Annotated[str, AfterValidator(check_stamp)]


@dataclass(frozen=True)
class RestoreRun:
    """One file of the record."""

    task: Literal["restore", "recover", "restore --undo"]
    source: Message
    """What the data was restored from. Only the last word is read, as `RestoreNote.source`."""
    stamp: Stamp  # the time of the run's start, which names the run
    nodes: tuple[NodeName, ...]
    ids: Annotated[tuple[Hex, ...], Field(min_length=2)]
    """All IDs that the cluster has had, the new one last. The longest list is the newest, even if the clocks are wrong."""
    undoes: Stamp | None = None
    """The stamp of the run whose old data it brings back."""
    peer_urls: Mapping[NodeName, tuple[Annotated[str, AfterValidator(untrusted.url)], ...]] = field(
        default_factory=dict
    )
    """The URLs in the member list, kept because a rerun cannot ask the members for them."""
    renaming_back: bool = False  # an undo that only renames directories has begun
    # The other keys are those of `RestoreNote`.
    serving: bool = False  # the new data is in place, and only the final steps remain
    backup: Message = ""
    next_run_began: bool = False  # a later run has begun, but has changed no data yet
    work_left: bool = False


@dataclass(frozen=True)
class Restores:
    """The newest records of all hosts."""

    unfinished: RestoreRun | None = None
    last: RestoreRun | None = None
    returned_hosts: tuple[str, ...] = ()
    """The hosts that were away when the `last` run ended, and still have its file `unfinished`."""

    @property
    def progress(self) -> tuple[int, RunPhase]:
        """A sort key by which the host that has come furthest is last."""
        if self.unfinished is None:
            return len(self.ids), RunPhase.DONE
        phase = RunPhase.SERVING if self.unfinished.serving else RunPhase.SWITCHING
        return len(self.ids), phase

    @property
    def ids(self) -> tuple[int, ...]:
        run = self.unfinished or self.last
        return run.ids if run else ()

    def note(self, hosts: Collection[str]) -> RestoreNote | None:
        """Return the run that is unfinished or can be undone."""
        run = self.unfinished or self.last
        if run is None or (run.undoes and not self.unfinished):  # a finished undo leaves nothing to undo
            return None
        note = RestoreNote(
            run.undoes or run.stamp,
            tuple(hosts),
            done=self.unfinished is None,
            serving=run.serving,
            backup=run.backup,
            next_run_began=run.next_run_began,
            work_left=self.unfinished is None and (run.work_left or bool(self.returned_hosts)),
        )
        if run.undoes:
            return replace(note, undo_cluster_id=run.ids[-1])
        return replace(
            note,
            task=run.task,
            source=untrusted.matching(NAME, run.source.rpartition(" ")[2]),
            cluster_id=run.ids[-1],
            renaming_back=run.renaming_back and run is self.unfinished,
        )

    def followed_by(self, cluster: ClusterSpec, note: RestoreNote) -> RestoreRun:
        """Return the next record to write, which holds this note."""
        ids = self.ids or (cluster.cluster_id or 0,)
        new_id = note.undo_cluster_id or note.cluster_id
        if new_id and new_id not in ids:
            ids = (*ids, new_id)
        run = RestoreRun(
            "recover" if note.task == "recover" else "restore",
            note.source,
            note.stamp,
            note.hosts,
            ids,
            renaming_back=note.renaming_back,
            serving=note.serving,
            backup=note.backup,
            next_run_began=note.next_run_began,
            work_left=note.work_left,
        )
        if note.undo_cluster_id:
            return replace(run, task="restore --undo", source=note.aside, undoes=note.stamp)
        return run


def path_of(cluster: ClusterSpec, kind: Kind, volume: str = "") -> str:
    """Name a record so that several clusters can share a host: by the client port, and for a container by its data path."""
    suffix = f"-{sha256(volume.encode()).hexdigest()[:8]}" if volume else ""
    return f"{Layout.OWN}/restore-{cluster.ports.client}{suffix}.{kind}"


def remembered_data(cluster: ClusterSpec, node: str) -> str:
    return cluster.attach.members.get(node, MemberPlace()).data_dir or ""


def write_step(node: str, path: str, run: RestoreRun) -> WriteFiles:
    text = json.dumps({**asdict(run), "ids": [f"{id:x}" for id in run.ids]})
    return WriteFiles(node, f"write {path}", (FileSpec(path, text.encode()),), (DirSpec(Layout.OWN, 0o700),))


def read_restores(session: Session, *, strict: bool = False) -> Restores:
    """Read the newest records of all hosts. A host whose records cannot be read is left out, or with `strict` raises."""
    cluster = session.cluster
    by_host, problems = session.fleet.ask_all(lambda host: _read_runs(cluster, host), "observe")
    if problems and strict:
        raise gather(problems, "read the record of the last restore")

    records = {name: _restores_of_host(cluster, files) for name, files in by_host.items()}
    furthest = max(records.values(), key=lambda record: record.progress, default=Restores())
    if furthest.unfinished:
        return replace(furthest, last=_newest(record.last for record in records.values()))
    returned_hosts = tuple(name for name, record in records.items() if record.unfinished)
    return replace(furthest, returned_hosts=returned_hosts)


def _restores_of_host(cluster: ClusterSpec, files: Mapping[str, RestoreRun]) -> Restores:
    ours = {path: run for path, run in files.items() if cluster.cluster_id in (None, *run.ids)}
    unfinished = _newest(run for path, run in ours.items() if path.endswith("unfinished"))
    last = _newest(run for path, run in ours.items() if path.endswith("last"))
    superseded = unfinished and last and len(unfinished.ids) < len(last.ids)  # a later run has ended
    return Restores(None if superseded else unfinished, last)


def _newest(runs: Iterable[RestoreRun | None]) -> RestoreRun | None:
    return max(filter(None, runs), key=lambda run: len(run.ids), default=None)


def _read_runs(cluster: ClusterSpec, host: Host) -> dict[str, RestoreRun]:
    runs = {}
    volumes = sorted({"", remembered_data(cluster, host.name)})
    paths = [path_of(cluster, kind, volume) for volume in volumes for kind in get_args(Kind)]
    for path, content in read_files(host, ROOT, "whole", paths).items():
        try:
            runs[path] = _adapter().validate_json(content)
        except ValidationError:
            hint = f"run `sudo mv {path} {path}.aside` there"
            raise Refused(f"{host.name}: {path} is damaged", hint) from None
    return runs


@cache
def _adapter() -> TypeAdapter[RestoreRun]:
    return TypeAdapter(RestoreRun)
