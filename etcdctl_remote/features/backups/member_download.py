"""Copy a member's database and log to this computer. They are only read."""

from collections.abc import Callable
from pathlib import Path

from ... import scripts
from ...errors import Failed
from ...local.spool import refuse_full
from ...remote.exchange import ErrorTail
from ...remote.host import Command, Host
from ...values.untrusted import line
from .salvage.files import MemberFiles, unpack_member_files
from .stored import packed

DOWNLOAD = "download a copy of the database and the log"


def download_member_files(
    host: Host,
    places: tuple[str, str],
    folder: Path,
    sent: Callable[[int], None],
    *,
    as_they_are: bool = False,
) -> MemberFiles:
    """Copy the files into an empty folder. `places` are the data directory and the log directory, which may be "".

    Normally etcd is stopped, and unreadable blocks become zeros. With `as_they_are` it may run, and they are errors.
    """
    data, _ = places
    words = (*places, "as-they-are") if as_they_are else places
    command = Command(scripts.load("backups/salvage/send_files"), words, DOWNLOAD, writes=False)
    archive = folder / f"{host.name}.tar"
    errors = ErrorTail()
    with archive.open("wb") as file:

        def write_piece(piece: bytes) -> None:
            refuse_full(folder, packed.SPARE)  # stop before this computer's disk is full
            sent(file.write(piece))  # reports the progress in bytes

        exit_code = host.stream(command, None, write_piece, errors.take)
        if exit_code:
            hint = (
                f"if permission is denied, run `sudo chown -R --reference={data} {data}/member` on {host.name}. "
                "If a file has changed, stop etcd there. Then run the task again"
            )
            raise Failed.unchanged(
                f"{host.name}: its files cannot be copied: {line(errors)}", hint, rerun=True
            )
    files = MemberFiles({})
    if archive.stat().st_size:  # the archive is flat: its files are in the folder ""
        files = unpack_member_files(archive, folder, lambda size: None, folders=[""])
    archive.unlink()
    return files
