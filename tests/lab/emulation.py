"""Run nodes of another architecture on this machine, with qemu."""

from pathlib import Path

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.machine import Say, arch, ensure_program, quiet, sh


def emulate(machine: str, say: Say = quiet) -> None:
    """Have this machine's kernel run programs of another architecture, in containers too.

    The kernel opens the interpreter when it is registered (flag F), so nodes need no copy of it.
    It stays registered until the machine is booted again.
    """
    kind = {"amd64": "x86_64", "arm64": "aarch64"}[machine]
    folder = Path("/proc/sys/fs/binfmt_misc")
    if machine == arch() or any(folder.glob(f"*{kind}")):
        return
    ensure_program(f"qemu-{kind}-static", "qemu-user-static", say=say)
    try:
        if not (folder / "register").exists():
            sh(["mount", "-t", "binfmt_misc", "binfmt_misc", str(folder)])
        if not (folder / f"qemu-{kind}").exists():
            registration = Path(f"/usr/lib/binfmt.d/qemu-{kind}.conf").read_text(encoding="ascii")
            (folder / "register").write_text(registration.strip(), encoding="ascii")
    except (OSError, Failed) as error:
        raise Failed(f"this machine cannot run {machine} programs: {error}") from error
