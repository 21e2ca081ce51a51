"""A host's present boot: its id, and whether a reboot is needed and safe."""

from dataclasses import dataclass

from ... import scripts
from ...remote.host import Command, Host


@dataclass(frozen=True)
class Boot:
    """One boot of a host. `data_in_memory`: etcd's data is on a tmpfs or ramfs, and a reboot would lose it."""

    id: str
    needs_reboot: bool = False
    data_in_memory: bool = False
    booting: bool = False
    """Whether systemd has queued the start of etcd, but not yet begun it."""
    cannot_tell: bool = False
    """Whether the host lacks the tool that says if a reboot is needed."""


def read_boot(host: Host, directories: tuple[str, ...] = ()) -> Boot:
    """Ask a host about its boot. Without etcd's data `directories` it is quick, but trust only `id` and `booting`."""
    command = Command(scripts.load("upkeep/reboot/look"), directories, "read the boot id", writes=False)
    first, *lines = host.run(command).text.split("\n")
    in_memory = "filesystem tmpfs" in lines or "filesystem ramfs" in lines
    return Boot(
        id=first.removeprefix("boot "),
        needs_reboot="needed" in lines,
        data_in_memory=in_memory,
        booting="booting" in lines,
        cannot_tell="unknown" in lines,
    )
