"""A host's present boot: its id, and whether a reboot is needed and safe."""

from __future__ import annotations

from dataclasses import dataclass

from ... import scripts
from ...remote.host import Command, Host


@dataclass(frozen=True)
class Boot:
    """What `reboot/look.sh` says."""

    id: str
    needs_reboot: bool = False
    data_in_memory: bool = False
    booting: bool = False
    """Whether etcd still waits for its turn to start."""
    cannot_tell: bool = False
    """Whether the host lacks the tool that says if a reboot is needed."""


def read_boot(host: Host, directories: tuple[str, ...] = ()) -> Boot:
    """Ask a host about its boot. Without data `directories` this is quick, but only `id` and `booting` are complete."""
    command = Command(scripts.load("reboot/look"), directories, "read the boot id", writes=False)
    first, *lines = host.run(command).text.split("\n")
    in_memory = not {"filesystem tmpfs", "filesystem ramfs"}.isdisjoint(lines)
    return Boot(
        id=first.removeprefix("boot "),
        needs_reboot="needed" in lines,
        data_in_memory=in_memory,
        booting="booting" in lines,
        cannot_tell="unknown" in lines,
    )
