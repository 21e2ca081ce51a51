"""Node images: a plain Debian server with systemd and sshd, made from the machine's own mirror.

No registry is needed: `mmdebstrap` makes the root file system (about 30 s), the engine imports
it. An image is named after its recipe, so a second run reuses it and a changed recipe builds a new one.
"""

import hashlib
import tempfile
from collections.abc import Sequence
from pathlib import Path

from docker.errors import APIError, BuildError, ImageNotFound

from ...errors import Failed, UsageError
from .engine import connect
from .machine import Say, debian_mirror, ensure_program, quiet, sh
from .scripts import script

SUITES = {"debian12": "bookworm", "debian13": "trixie"}
UUTILS = {"debian13-uutils": "trixie", "debian14-uutils": "forky"}
"""Systems with uutils and sudo-rs in the place of GNU coreutils and sudo."""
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
EXTRA_PACKAGES = {
    "debian13": ("sudo-rs",),
    **dict.fromkeys(UUTILS, ("sudo-rs", "rust-coreutils", "curl", "wget", "strace")),
}
"""Packages that not every system has."""
OPS_UID = 1000
ADMIN_UID = 1001


def ensure(os_name: str, say: Say = quiet) -> str:
    """Return the tag of a system's image, making it if it is not there."""
    tag = f"{REPOSITORY}:{os_name}-{recipe_digest(os_name)}"
    client = connect(say)
    try:
        client.images.get(tag)
    except ImageNotFound:
        say(f"building the {os_name} node image (about half a minute, only the first time)")
        _build(os_name, tag, say)
    return tag


def suite_of(os_name: str) -> str:
    """Give Debian's suite; UsageError for a system the lab has no recipe for."""
    suites = SUITES | UUTILS
    if os_name not in suites:
        raise UsageError(f"no lab image for {os_name!r}", f"use one of: {', '.join(suites)}")
    return suites[os_name]


def recipe_digest(os_name: str) -> str:
    """Return a digest of everything that goes into an image."""
    recipe = "\n".join([suite_of(os_name), *_packages(os_name), _setup_script(os_name)])
    return hashlib.sha256(recipe.encode()).hexdigest()[:12]


def _packages(os_name: str) -> tuple[str, ...]:
    return PACKAGES + EXTRA_PACKAGES.get(os_name, ())


def _setup_script(os_name: str) -> str:
    return script("customise") + (script("uutils") if os_name in UUTILS else "")


def _build(os_name: str, tag: str, say: Say) -> None:
    with tempfile.TemporaryDirectory(prefix="lab-image-") as work:
        (Path(work) / "customise.sh").write_text(_setup_script(os_name), encoding="utf-8")
        try:
            _bootstrap(os_name, tag, Path(work), say)
        except Failed as error:
            say(
                f"mmdebstrap cannot build the image ({error.message}); trying debian:{suite_of(os_name)} from a registry"
            )
            _build_from_registry(os_name, tag, Path(work), error)


def make_root(
    target: Path, *, suite: str, packages: Sequence[str], customise: Path, say: Say = quiet
) -> None:
    """Make a root file system, as a folder or a `.tar`, and run the script `customise` in it.

    The packages come from the machine's mirror, or from mmdebstrap's own default.
    """
    mmdebstrap = ensure_program("mmdebstrap", "mmdebstrap", "debian-archive-keyring", say=say)
    mirror = debian_mirror()
    options = ["--variant=minbase", f"--include={','.join(packages)}"]
    # A mirror that is a snapshot has expired lists. They are accepted only if this machine's own apt accepts them.
    options += (
        f"--aptopt={line}" for line in sh(["apt-config", "dump", "Acquire::Check-Valid-Until"]).splitlines()
    )
    copy = f'cp "{customise}" "$1/customise.sh"'  # mmdebstrap gives its hook the new root as $1
    hook = " && ".join([copy, 'chroot "$1" sh /customise.sh', 'rm "$1/customise.sh"'])
    argv = [mmdebstrap, *options, f"--customize-hook={hook}", suite, str(target)]
    if mirror:
        argv.append(mirror)
    sh(argv)


def _bootstrap(os_name: str, tag: str, work: Path, say: Say) -> None:
    archive = work / "root.tar"
    make_root(
        archive,
        suite=suite_of(os_name),
        packages=_packages(os_name),
        customise=work / "customise.sh",
        say=say,
    )
    repository, _, version = tag.partition(":")
    changes = ['CMD ["/sbin/init"]']
    connect().api.import_image_from_file(str(archive), repository=repository, tag=version, changes=changes)
    connect().images.get(tag)  # raises if the import has failed


def _build_from_registry(os_name: str, tag: str, work: Path, bootstrap_error: Failed) -> None:
    lines = [
        f"FROM debian:{suite_of(os_name)}-slim",
        "RUN apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -q -y"
        f" --no-install-recommends {' '.join(_packages(os_name))} && rm -rf /var/lib/apt/lists/*",
        "COPY customise.sh /customise.sh",
        "RUN sh /customise.sh && rm /customise.sh",
        'CMD ["/sbin/init"]',
    ]
    (work / "Dockerfile").write_text("\n".join(lines) + "\n", encoding="utf-8")
    try:
        connect().images.build(path=str(work), tag=tag, rm=True)
    except (APIError, BuildError) as error:
        errors = {"mmdebstrap": bootstrap_error.message, "registry": str(error)}
        raise Failed("cannot build a node image", "fix one of the two errors above", errors) from error
