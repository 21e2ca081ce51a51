"""`salvage`: make a snapshot from a copy of a data directory on this computer. It needs no inventory and no host."""

import os
import re
import shutil
import subprocess
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from ...desired.etcd import versions
from ...desired.inventory.model import ReleaseSpec
from ...engine.session.cache import cache_dir, work_folder
from ...errors import Problem, Refused, UsageError
from ...local import durable, presence
from ...values.quantities import size
from ..backups.programs import unpack_local_programs
from ..backups.salvage.files import MemberFiles, find_member_files, unpack_member_files
from ..backups.salvage.findings import add_backup, examine
from ..backups.salvage.method import Outcome
from ..backups.salvage.salvage import (
    PARTIAL,
    Salvaged,
    Stage,
    TemporaryEtcd,
    describe,
    nothing_to_salvage_error,
    salvage,
)
from ..backups.stored.local_files import explain_errors

Tell = Callable[[str], None]
_ALLOW_ARM64 = {"ETCD_UNSUPPORTED_ARCH": "arm64"}  # older releases do not start on arm64 without this


@dataclass(frozen=True)
class CopyRequest:
    """The flags of `salvage`."""

    source: Path
    out: Path
    wal: Path | None = None
    backup: Path | None = None
    etcd: Path | None = None
    partial: bool = False


def salvage_copy(request: CopyRequest, stage: Stage, tell: Tell) -> Salvaged:
    _refuse_paths(request)
    with work_folder() as folder, explain_errors("the data cannot be copied"):
        files = _find_files(request, folder, stage)
        with stage("check the database and the log", files.size) as sent:
            findings = examine(files, sent)  # `sent` reports the bytes read, as progress
            if request.backup:
                add_backup(findings, request.backup, sent)
        for sentence in describe(findings):
            tell(f"{sentence[0].upper()}{sentence[1:]}.")
        if not files.log:
            tell(
                "If the member has a `wal-dir`, give that folder with `--wal DIR`, and a folder to `--from`."
            )
        method = findings.method(partial=request.partial)
        if method.outcome is Outcome.NOTHING:  # no state that the cluster really had can be rebuilt
            add_snapshot = "If you have a snapshot of this cluster, add `--backup FILE`. "
            backup_advice = "" if request.backup else add_snapshot
            raise nothing_to_salvage_error(
                f"keep these files. {backup_advice}`--partial` saves what can be read, but {PARTIAL}"
            )
        release = request.etcd or _newest_patch_release(findings.minor, tell)
        programs = _check_programs(release, findings.minor)
        result = salvage(findings, method, TemporaryEtcd.here(programs), folder, stage)
        with stage(f"write {request.out}", 0):
            _write_snapshot(result.path, request.out)
    return result


def _refuse_paths(request: CopyRequest) -> None:
    paths_by_flag = {
        "--from": request.source,
        "--wal": request.wal,
        "--backup": request.backup,
        "--etcd": request.etcd,
    }
    for flag, path in paths_by_flag.items():
        if path and not (presence.surely(presence.is_dir, path) or presence.surely(presence.is_file, path)):
            raise UsageError(f"{flag} {path}: there is no such file or folder that your user can reach")
    out = request.out
    if request.wal and not presence.is_dir(request.source):
        raise UsageError("--wal cannot be used with an archive", "unpack it, and give both folders")
    if not os.access(out.parent, os.W_OK | os.X_OK):
        raise UsageError(f"--out {out}: {out.parent} is no folder that your user can write to")
    if os.path.lexists(out):
        raise UsageError(f"--out {out}: it exists already", "choose another name")
    damaged_paths = filter(None, (request.source, request.wal))
    if any(out.resolve().is_relative_to(damaged.resolve()) for damaged in damaged_paths):
        raise UsageError(
            f"--out {out}: it lies in the damaged data, which is never changed", "choose another folder"
        )


def _find_files(request: CopyRequest, folder: Path, stage: Stage) -> MemberFiles:
    if presence.is_dir(request.source):
        return find_member_files(request.source, request.wal)
    with stage("unpack the archive", 0) as sent:
        return unpack_member_files(request.source, folder / "files", sent)


def _newest_patch_release(minor: int, tell: Tell) -> Path:
    minor_version = f"3.{minor}"
    advice = "add `--etcd DIR`, a folder with the programs of the member's release"
    if minor_version not in versions.minor_versions():
        raise Refused.unchanged("the files name no version of etcd that this program knows", advice)
    try:
        programs = unpack_local_programs(ReleaseSpec(), versions.newest(minor_version), cache_dir(), tell)
    except Problem as problem:
        raise Refused.unchanged(
            f"etcd {minor_version} is needed, but cannot be had: {problem.what}", advice
        ) from problem
    if programs is None:
        raise _cannot_run_etcd("no release of etcd for it is available")
    return programs


def _check_programs(folder: Path, minor: int) -> Path:
    """Refuse programs that do not run here, or that might apply the log differently."""
    folder = folder.absolute()
    try:
        answer = subprocess.run(  # noqa: S603
            [folder / "etcd", "--version"], capture_output=True, env=_ALLOW_ARM64, check=False
        )
    except OSError as error:
        raise _cannot_run_etcd(f"{folder / 'etcd'}: {error.strerror}") from error
    version = re.search(rb"etcd Version: 3\.([0-9]+)", answer.stdout)
    if version is None:
        raise _cannot_run_etcd(f"{folder / 'etcd'} does not tell its version")
    program_minor = int(version[1])
    if minor not in (0, program_minor):  # 0: the data does not show its version
        raise UsageError(
            f"--etcd {folder}: it has etcd 3.{program_minor}, but etcd 3.{minor} has written the data"
        )
    tools = ("etcdctl",) if program_minor < 6 else ("etcdctl", "etcdutl")  # 3.6 moved the restore
    if missing := [name for name in tools if not presence.is_file(folder / name)]:
        raise UsageError(f"--etcd {folder}: it lacks {' and '.join(missing)}")
    return folder


def _cannot_run_etcd(reason: str) -> Refused:
    advice = "`--etcd DIR` must name an unpacked release of etcd for this computer's system and processor"
    return Refused.unchanged(f"this computer cannot run etcd to replay the log: {reason}", advice)


def _write_snapshot(snapshot: Path, out: Path) -> None:
    """Write the snapshot to `out`. The file gets that name only when it is complete."""
    with suppress(OSError), snapshot.open("rb") as file:  # try a hard link; if that fails, copy below
        durable.sync(file.fileno())
        out.hardlink_to(snapshot)
        durable.sync_folder(out.parent)
        return
    need = snapshot.stat().st_size
    free = shutil.disk_usage(out.parent).free
    if free < need:
        message = f"{out.parent}: {size(free)} are free, but {size(need)} are needed"
        raise Refused.unchanged(message, "free some space there, or choose another `--out`")
    with snapshot.open("rb") as source, durable.atomic(out) as target:
        shutil.copyfileobj(source, target, 1 << 20)
