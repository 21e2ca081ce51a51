"""Read the files of another tool's etcd."""

from __future__ import annotations

import posixpath
from collections.abc import Sequence
from dataclasses import replace
from typing import Literal

from .... import scripts
from ....errors import Failed
from ....remote.host import Command, Host
from ....values import untrusted
from . import config
from .found import UNREACHABLE, FoundEtcd


def read_files(
    host: Host,
    user: str,
    part: Literal["whole", "certificates", "exists"],
    paths: Sequence[str],
    *,
    secret: bool = False,
) -> dict[str, bytes]:
    """Read files as a user. Those that are missing or closed to that user are left out."""
    values = (user, part, *paths)
    command = Command(scripts.load("attach/read"), values, "read etcd's files", writes=False, secret=secret)
    contents = map(untrusted.decoded, host.run(command).text.split("\n") if paths else ())
    return {path: content for path, content in zip(paths, contents, strict=False) if content}


def read_settings(host: Host, etcd: FoundEtcd) -> FoundEtcd:
    """Read the config file if there is one, and turn all paths into the host's."""
    flags = etcd.flags
    path = etcd.on_host(posixpath.join(etcd.cwd, flags["config-file"])) if "config-file" in flags else ""
    if path.startswith(UNREACHABLE):
        flags = {}
    elif path:
        text = read_files(host, etcd.user, "whole", [path]).get(path, b"")
        try:
            flags = config.from_file(text.decode("utf-8", "replace"))
        except ValueError as error:
            why = error if text else "its config file cannot be read"
            raise Failed(f"{host.name}: {etcd.runner}: {why}", f"correct {path} on that host") from None
        etcd = replace(etcd, config_file=path)
    flags = config.absolute(flags, etcd.cwd)
    paths = {name: etcd.on_host(path) for name, path in flags.items() if name.endswith(("-file", "-dir"))}
    return replace(etcd, flags=flags | paths)
