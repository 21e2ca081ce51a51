"""Read the config file of another tool's etcd, and name the places of its CA keys."""

import posixpath
from collections.abc import Iterable
from dataclasses import replace

from ....errors import Failed
from ....observed.host.owners_files import UNREACHABLE, read_files
from ....remote.host import Host
from ....remote.runners import Unit
from . import config
from .found import FoundEtcd


def read_settings(host: Host, etcd: FoundEtcd) -> FoundEtcd:
    """Read the config file if there is one, and turn all paths into the host's."""
    if etcd.why_settings_unknown:
        return etcd
    flags = etcd.flags
    path = etcd.on_host(posixpath.join(etcd.cwd, flags["config-file"])) if "config-file" in flags else ""
    if path.startswith(UNREACHABLE):  # the file is inside a stopped container
        flags = {}  # with a config file, etcd ignores its flags
    elif path:
        text = read_files(host, etcd.config_reader, "whole", [path]).get(path, b"")
        try:
            flags = config.from_file(text.decode("utf-8", "replace"))
        except ValueError as error:
            why = error if text else "its config file cannot be read"
            if not etcd.pid and isinstance(etcd.runner, Unit):  # the broken file may be why it is stopped
                access = f"see that {path} exists, and that etcd's user may read it and enter {posixpath.dirname(path)}"
                return etcd.without_settings(f"{why}: {path}", f"correct {path}" if text else access)
            raise Failed(f"{host.name}: {etcd.runner}: {why}", f"correct {path} on that host") from None
        etcd = replace(etcd, config_file=path)
    flags = config.absolute(flags, etcd.cwd)
    on_host = {name: etcd.on_host(value) for name, value in flags.items() if name.endswith(("-file", "-dir"))}
    return replace(etcd, flags=flags | on_host)


def key_names(cas: Iterable[str]) -> tuple[str, ...]:
    """List the usual paths of these CAs' keys: for `ca.pem`, `ca-key.pem` (cfssl) and `ca.key` (openssl, kubeadm)."""
    stems = map(posixpath.splitext, dict.fromkeys(cas))
    return tuple(name for stem, suffix in stems for name in (f"{stem}-key{suffix}", f"{stem}.key"))
