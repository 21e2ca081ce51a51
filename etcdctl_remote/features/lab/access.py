"""Write a lab's files: the SSH key, the password of `admin`, the nodes' host keys, and an inventory that works at once."""

import os
import secrets
import stat
from collections.abc import Mapping
from pathlib import Path

from cryptography.hazmat.primitives import serialization as ser
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from ...errors import Refused
from ...local import disk, gitignore
from . import releases
from .hosts import execute, write
from .model import Lab, LabNode, each

PASSWORD_FILE = "/root/.password"  # noqa: S105 (a path)
"""The file from which a node reads a password. On a command line, other users of this computer could see it."""


def make_key(folder: Path) -> None:
    """Make a fresh ed25519 key pair in a folder that only its owner can enter."""
    folder.mkdir(parents=True, exist_ok=True)
    status = folder.lstat()
    if not stat.S_ISDIR(status.st_mode) or status.st_uid != os.geteuid():
        raise Refused(
            f"cannot store the lab's keys in {folder}: it is not a folder that you own",
            "remove it, or run the task in another folder",
        )
    folder.chmod(0o700)
    gitignore.ignore(folder)
    key = Ed25519PrivateKey.generate()
    private = key.private_bytes(ser.Encoding.PEM, ser.PrivateFormat.OpenSSH, ser.NoEncryption())
    public = key.public_key().public_bytes(ser.Encoding.OpenSSH, ser.PublicFormat.OpenSSH)
    disk.put(folder / "id_ed25519", private)
    (folder / "id_ed25519.pub").write_bytes(public + b" etcdctl-remote-lab\n")


def give_password(lab: Lab) -> str:
    """Give `admin` on all nodes a fresh password, and keep it beside the key; until then the account has none."""
    password = secrets.token_urlsafe(18)

    def set_password(node: LabNode) -> None:
        write(node, PASSWORD_FILE, f"admin:{password}\n".encode(), 0o600)
        execute(node, 'chpasswd <"$1"; failed=$?; rm -f "$1"; exit $failed', PASSWORD_FILE)

    each(lab.hosts, set_password)
    disk.put(lab.password, f"{password}\n".encode())
    return password


def write_known_hosts(lab: Lab, keys: Mapping[LabNode, str]) -> None:
    """Write the nodes' real host keys, so that strict host key checking works."""
    lines = []
    for node, text in keys.items():
        names = ",".join(filter(None, [node.address, node.address6]))
        for line in sorted(text.splitlines()):
            without_comment = " ".join(line.split()[:2])
            lines.append(f"{names} {without_comment}")
    lab.known_hosts.write_text("\n".join(lines) + "\n", encoding="ascii")


def write_inventory(lab: Lab, version: str) -> None:
    lab.inventory.write_text(inventory(lab, version), encoding="utf-8")


def inventory(lab: Lab, version: str) -> str:
    """Return the text of the smallest inventory that works.

    It has no `service:` overrides, even for a container that may not raise its limits (no CAP_SYS_RESOURCE). There,
    systemd 252 and 257 give etcd the closest LimitNOFILE that they may, and skip a negative OOMScoreAdjust (measured).
    """
    jump = f", jump: ops@{lab.jump.address}" if lab.jump else ""
    lines = [
        f"# Written by `invoke lab.up --name {lab.name}`.",
        f"cluster: {lab.name}",
        f'version: "{version}"',
        f"ssh: {{user: ops, key: {lab.key}, known_hosts: {lab.known_hosts}{jump}}}",
        "nodes:",
        *(f"  {node.name}: {node.address}" for node in lab.nodes),
    ]
    if any(releases.cache().glob("v*/*.tar.gz")):  # else `deploy` downloads the official archive
        lines += ["release:", f'  archive: "{releases.pattern()}"']
    return "\n".join(lines) + "\n"
