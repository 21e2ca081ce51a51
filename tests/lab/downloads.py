"""Let a lab's nodes download etcd: serve a release in their network, and lend them this computer's curl or wget."""

import re
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import Lab, LabNode
from tests.lab import archives
from tests.unit.mirror import Mirror, serve

LENT = "/usr/local/lib/lent"


def lend(node: LabNode, program: str) -> None:
    """Copy a program and its libraries to a node, which reaches no package mirror. A reset removes them."""
    path = shutil.which(program)
    assert path, f"{program} is not installed"
    listed = subprocess.run(["ldd", path], capture_output=True, text=True, check=True).stdout
    libraries = [Path(library) for library in re.findall(r"(/\S+) \(0x", listed)]
    execute(node, 'mkdir -p "$1"', LENT)
    for file in (Path(path), *libraries):
        write(node, f"{LENT}/{file.name}", file.read_bytes(), mode=0o755)
    loader = next(library.name for library in libraries if library.name.startswith("ld-"))
    script = f'#!/bin/sh\nexec {LENT}/{loader} --library-path {LENT} {LENT}/{program} "$@"\n'
    write(node, f"/usr/local/bin/{program}", script.encode(), mode=0o755)


@contextmanager
def mirror_of(lab: Lab, version: str) -> Iterator[Mirror]:
    """Serve a release on this computer's address in the lab's network."""
    archive = archives.ensure(version)
    # Connecting a UDP socket sends nothing, but chooses the source address.
    with socket.socket(type=socket.SOCK_DGRAM) as route:
        route.connect((lab.nodes[0].address, 22))
        address = route.getsockname()[0]
    mirror = Mirror({f"/v{version}/{archive.name}": archive.read_bytes()})
    with serve(mirror, address=address) as server:
        try:
            yield mirror
        finally:
            server.shutdown()
