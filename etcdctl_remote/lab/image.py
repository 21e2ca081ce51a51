"""Node images: a plain Debian server with systemd and sshd, made from the machine's own mirror.

No registry is needed: `mmdebstrap` makes the root file system (about 30 s), the engine imports
it. An image is named after its recipe, so a second run reuses it and a changed recipe builds a new one.
"""

from __future__ import annotations

import hashlib
import tempfile
from pathlib import Path

from docker.errors import APIError, BuildError, ImageNotFound

from ..errors import Failed, UsageError
from .engine import connect
from .machine import Say, debian_mirror, need, quiet, sh
from .scripts import script

SUITES = {"debian12": "bookworm", "debian13": "trixie"}
REPOSITORY = "etcdctl-remote-lab"
PACKAGES = (
    "systemd",
    "systemd-sysv",
    "dbus",
    "openssh-server",
    "sudo",
    "iproute2",
    "iptables",
    "procps",
    "ca-certificates",
    "locales",
    "tcsh",
    "netbase",
)
ONLY = {"trixie": ("sudo-rs",)}
"""Packages that not every suite has."""
OPS_UID, ADMIN_UID = 1000, 1001


def ensure(os_name: str, say: Say = quiet) -> str:
    """Give the tag of the image for `debian12` or `debian13`, making it if it is not there."""
    suite = suite_of(os_name)
    tag = f"{REPOSITORY}:{os_name}-{recipe_digest(suite)}"
    client = connect(say)
    try:
        client.images.get(tag)
    except ImageNotFound:
        say(f"building the {os_name} node image (about half a minute, only the first time)")
        _make(suite, tag, say)
    return tag


def suite_of(os_name: str) -> str:
    """Give Debian's suite; UsageError for a system the lab has no recipe for."""
    if os_name not in SUITES:
        raise UsageError(f"no lab image for {os_name!r}", f"use one of: {', '.join(SUITES)}")
    return SUITES[os_name]


def recipe_digest(suite: str) -> str:
    """Return a digest of everything that goes into an image."""
    recipe = "\n".join([suite, *_packages(suite), script("customise")])
    return hashlib.sha256(recipe.encode()).hexdigest()[:12]


def _packages(suite: str) -> tuple[str, ...]:
    return PACKAGES + ONLY.get(suite, ())


def _make(suite: str, tag: str, say: Say) -> None:
    with tempfile.TemporaryDirectory(prefix="lab-image-") as work:
        (Path(work) / "customise.sh").write_text(script("customise"), encoding="utf-8")
        try:
            _bootstrap(suite, tag, Path(work), say)
        except Failed as error:
            say(f"mmdebstrap cannot build the image ({error.message}); trying debian:{suite} from a registry")
            _build(suite, tag, Path(work), error)


def _bootstrap(suite: str, tag: str, work: Path, say: Say) -> None:
    """Make the root file system from the machine's mirror, or mmdebstrap's own default."""
    mmdebstrap = need("mmdebstrap", "mmdebstrap", "debian-archive-keyring", say=say)
    archive = work / "root.tar"
    mirror = debian_mirror()
    options = ["--variant=minbase", f"--include={','.join(_packages(suite))}"]
    inside = ['cp "$0" "$1/customise.sh"', 'chroot "$1" sh /customise.sh', 'rm "$1/customise.sh"']
    hook = " && ".join(inside).replace("$0", str(work / "customise.sh"))
    sh([mmdebstrap, *options, f"--customize-hook={hook}", suite, str(archive), *([mirror] if mirror else [])])
    repository, _, version = tag.partition(":")
    changes = ['CMD ["/sbin/init"]']
    connect().api.import_image_from_file(str(archive), repository=repository, tag=version, changes=changes)
    connect().images.get(tag)


def _build(suite: str, tag: str, work: Path, first: Failed) -> None:
    """Build the image on top of a registry's image, for when mmdebstrap fails."""
    lines = [
        f"FROM debian:{suite}-slim",
        "RUN apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -q -y"
        f" --no-install-recommends {' '.join(_packages(suite))} && rm -rf /var/lib/apt/lists/*",
        "COPY customise.sh /customise.sh",
        "RUN sh /customise.sh && rm /customise.sh",
        'CMD ["/sbin/init"]',
    ]
    (work / "Dockerfile").write_text("\n".join(lines) + "\n", encoding="utf-8")
    try:
        connect().images.build(path=str(work), tag=tag, rm=True)
    except (APIError, BuildError) as error:
        tried = {"mmdebstrap": first.message, "registry": str(error)}
        raise Failed("cannot build a node image", "fix one of the two errors above", tried) from error
