"""The machine the lab runs on: its programs, packages, limits and package mirror."""

import contextlib
import os
import platform
import resource
import shutil
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from ...errors import Failed

Say = Callable[[str], None]
"""Receives progress, one short line at a time."""

CAP_SYS_RESOURCE = 24
"""Bit number, from linux/capability.h."""
INOTIFY = Path("/proc/sys/fs/inotify/max_user_instances")
INOTIFY_WANTED = 1024
"""The limit on inotify instances that the lab wants. A node uses about 7, so the usual 128 last for about 18 nodes."""


def quiet(_line: str) -> None:
    """Say nothing."""


def sh(
    argv: Sequence[str],
    *,
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
    timeout: float = 900,
) -> str:
    """Run a program and return its standard output. If it fails, raise Failed with the last lines of its stderr."""
    try:
        process = subprocess.run(  # noqa: S603 - argv, never a shell
            list(argv),
            cwd=cwd,
            env={**os.environ, **(env or {})},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
    except FileNotFoundError as error:
        raise Failed(f"{argv[0]} is not installed on this machine") from error
    except subprocess.TimeoutExpired as error:
        raise Failed(f"{' '.join(argv[:3])} did not finish within {timeout:.0f} s") from error
    if process.returncode:
        tail = "\n".join(process.stderr.strip().splitlines()[-8:]) or "no message"
        raise Failed(f"{' '.join(argv[:3])}: exit {process.returncode}: {tail}")
    return process.stdout


def ensure_program(program: str, *packages: str, say: Say = quiet) -> str:
    """Return the path of a program, after installing these Debian packages if it is missing."""
    search_path = os.pathsep.join([os.environ.get("PATH", ""), "/usr/sbin", "/sbin", "/usr/local/go/bin"])
    path = shutil.which(program, path=search_path)
    if path:
        return path
    by_hand = f"install it by hand: apt-get install {' '.join(packages)}"
    if not shutil.which("apt-get") or os.geteuid() != 0:
        raise Failed(f"{program} is not installed on this machine", by_hand)
    say(f"installing {' '.join(packages)} with apt")
    no_prompts = {"DEBIAN_FRONTEND": "noninteractive"}
    sh(["apt-get", "update", "-q"], env=no_prompts)
    wait_for_lock = "-oDPkg::Lock::Timeout=300"  # a new machine may still be installing its updates
    sh(
        ["apt-get", "install", wait_for_lock, "-q", "-y", "--no-install-recommends", *packages],
        env=no_prompts,
    )
    path = shutil.which(program, path=search_path)
    if not path:
        raise Failed(f"{program} is still missing after installing {' '.join(packages)}", by_hand)
    return path


def arch() -> str:
    """This machine's architecture by etcd's and Debian's name for it."""
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())


def debian_mirror() -> str | None:
    """The Debian mirror this machine's own apt uses; None where it has none (Ubuntu, others)."""
    if not shutil.which("apt-get"):
        return None
    filters = ["Created-By: Packages", "Origin: Debian", "Label: Debian"]
    lines = sh(["apt-get", "indextargets", "--format", "$(SITE)", *filters]).split()
    return lines[0] if lines else None


def may_raise_limits() -> bool:
    """Whether this machine has CAP_SYS_RESOURCE: without it no node can exceed its hard limits."""
    for line in Path("/proc/self/status").read_text(encoding="ascii").splitlines():
        if line.startswith("CapBnd:"):
            capabilities = int(line.split()[1], 16)
            return bool(capabilities & (1 << CAP_SYS_RESOURCE))
    return True


def max_open_files(wanted: int = 65536) -> int:
    """Return how many open files a node may have: `wanted`, or this machine's limit if that is lower."""
    if may_raise_limits():
        return wanted
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    return wanted if hard == resource.RLIM_INFINITY else min(wanted, hard)


def raise_inotify_limit(say: Say = quiet) -> None:
    """Raise the kernel's limit on inotify instances, which all containers of this machine share.

    Above the limit, a node's systemd exits or hangs at boot. The change lasts until the machine reboots.
    """
    with contextlib.suppress(OSError, ValueError):
        if int(INOTIFY.read_text(encoding="ascii")) < INOTIFY_WANTED:
            INOTIFY.write_text(str(INOTIFY_WANTED), encoding="ascii")
            say(
                f"raised fs.inotify.max_user_instances to {INOTIFY_WANTED}, so that many nodes can run at once"
            )
