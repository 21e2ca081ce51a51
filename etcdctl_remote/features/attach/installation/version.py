"""Find etcd's version on a host whose member does not answer. Only reads."""

import re

from .... import scripts
from ....desired.etcd import versions
from ....desired.inventory.model import Version
from ....engine.installation.discovery.found import FoundEtcd
from ....remote.host import Command, Host
from ....remote.runners import Unit

_NOBODY = "65534"


def of_program(host: Host, etcd: FoundEtcd) -> Version | None:
    if isinstance(etcd.runner, Unit) and etcd.program:
        return _ask_program(host, etcd.reader.account, etcd.program, "--version")
    return _find_in(etcd.program)


def of_data(host: Host, data: str) -> Version | None:
    """A database tells only the minor version. All its patch releases have the same format."""
    read = Command(scripts.load("attach/stored_version"), (data,), "read etcd's version", writes=False)
    minor = host.run(read, check=False).text.strip()
    return versions.newest(minor) if minor in versions.minor_versions() else None


def of_etcdctl(host: Host) -> Version | None:
    return _ask_program(host, _NOBODY, "etcdctl", "version")


def _ask_program(host: Host, account: str, *words: str) -> Version | None:
    ask = Command(scripts.load("attach/version"), (account, *words), "read etcd's version", writes=False)
    return _find_in(host.run(ask, check=False).text)


def _find_in(text: str) -> Version | None:
    """A program prints `etcd Version: 3.5.1`, and an image is named like `etcd:v3.5.1`."""
    version = re.search(r": ?v?(3\.[0-9]{1,2}\.[0-9]{1,3})", text)
    return Version.parse(version[1]) if version else None
