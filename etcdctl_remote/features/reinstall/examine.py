"""Copy the files of another installation's members here, and see if they were ever used. Unreadable ones count as used."""

from collections.abc import Callable, Sequence

from ... import scripts
from ...engine.session.cache import work_folder
from ...errors import Failed, Problem, Refused, message_without_host
from ...observed.data import directory
from ...observed.state import Data
from ...remote.fleet import Fleet
from ...remote.host import Command, Host
from ...values import untrusted
from ...values.quantities import size
from ..backups.member_download import download_member_files
from ..deploy.other_units import OtherEtcd
from .contents import MemberContents, read_contents
from .obstacles import ExaminedEtcd

MOST_BYTES = 16 << 20
"""The download limit for one member. The compressed files of an unused etcd take less than 1 MiB."""


def examine_all(fleet: Fleet, others: Sequence[OtherEtcd]) -> list[ExaminedEtcd]:
    def on_host(host: Host) -> list[ExaminedEtcd]:
        return [ExaminedEtcd(other, _examine(host, other)) for other in others if other.node == host.name]

    nodes = sorted({other.node for other in others})
    by_node = fleet.each(on_host, nodes, doing="read the data of the other installation")
    return [examined for node in nodes for examined in by_node[node]]


def _examine(host: Host, other: OtherEtcd) -> MemberContents:
    """Copy and read a member's files. Root lists them first, because they are copied as their owner, who may not see all."""
    places = (other.etcd.data, other.etcd.flags.get("wal-dir", ""))  # the data directory, and the log's
    look = Command(
        scripts.load("reinstall/other_data"), places, "look at the other etcd's data", writes=False
    )
    sections = scripts.sections(host.run(look).text)
    if mounts := sections.get("unmounted"):
        path = untrusted.line(mounts[0].partition(" ")[2])  # a line is `UNIT PATH`
        return MemberContents(sign_of_use=f"{path} is not mounted, and may have its data")
    data, _ = directory.read_contents(sections.get("data", []))
    if data.blank:
        return MemberContents("it runs, but its files are gone" if other.etcd.pid else "", has_files=False)
    try:
        return _read_copy(host, places, data)
    except (Failed, Refused) as problem:
        reason = message_without_host(host.name, Problem(problem.what))
        return MemberContents(f"{reason} ({problem.hint})" if problem.hint else reason)


def _read_copy(host: Host, places: tuple[str, str], data: Data) -> MemberContents:
    with work_folder() as folder:
        files = download_member_files(host, places, folder, _limit(), as_they_are=True)
        has_arrived = files.log if data is Data.MEMBER else files.by_name  # a member's log, or else any file
        if data is Data.UNKNOWN or not has_arrived:
            return MemberContents("its files cannot be read by the owner of their directory")
        return read_contents(files)


def _limit() -> Callable[[int], None]:  # a progress callback that ends a download beyond `MOST_BYTES`
    received = 0

    def count(piece_bytes: int) -> None:
        nonlocal received
        received += piece_bytes
        if received > MOST_BYTES:
            raise Refused(f"it has more than {size(MOST_BYTES)} of data")

    return count
