"""A host that can lose power: Debian 12 under qemu's software emulation, which needs no KVM.

A container shares this machine's page cache, so it never loses a write. This guest writes to its disks only what a
program syncs. etcd's data has its own disk, because on ext4 each sync of etcd would save the other files too. The disks
are NVMe, for which Debian's cloud kernel needs no initrd.
"""

import hashlib
import shlex
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab import access, image, releases
from etcdctl_remote.features.lab.machine import ensure_program, sh
from etcdctl_remote.features.lab.model import Lab
from etcdctl_remote.features.lab.scripts import script
from tests.ports import free_port
from tests.waiting import PATIENCE

PACKAGES = (*image.PACKAGES, "linux-image-cloud-amd64")
CUSTOMISE = script("customise") + (Path(__file__).parent / "scripts/virtual_machine.sh").read_text("utf-8")
KERNEL_ARGUMENTS = (
    "root=/dev/nvme0n1 rootwait rw rootfstype=ext4 rootflags=commit=3600 sysctl.vm.dirty_writeback_centisecs=0 "
    "init=/sbin/lab-init console=ttyS0 quiet panic=-1 mitigations=off no_timer_check init_on_alloc=0 norandmaps"
)
"""Without `norandmaps`, qemu would translate a program again each time that it starts, because its addresses change."""
NEEDLESS_UNITS = "e2scrub_reap.service systemd-udev-trigger.service modprobe@.service"
DISKS = ("root.img", "data.img")
INVENTORY = """cluster: {lab.name}
version: "{version}"
ssh: {{user: ops, key: {lab.key}, known_hosts: {lab.known_hosts}, timeout: 60}}
nodes:
  n1: {{address: 10.0.2.15, host: 127.0.0.1, ssh: {{port: {port}}}}}
release:
  archive: "{archive}"
"""


def ensure_image() -> Path:
    """Return the folder with the kernel and the disks. It is built once for each recipe."""
    recipe = "\n".join([*PACKAGES, CUSTOMISE])
    folder = releases.cache().with_name("lab-machines") / hashlib.sha256(recipe.encode()).hexdigest()[:12]
    if not folder.exists():
        folder.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder.parent) as work:
            _build_image(Path(work)).rename(folder)
    return folder


def _build_image(work: Path) -> Path:
    customise = work / "customise.sh"
    customise.write_text(CUSTOMISE, "utf-8")
    root = work / "root"
    image.make_root(root, suite=image.suite_of("debian12"), packages=PACKAGES, customise=customise)
    folder = work / "image"
    folder.mkdir()
    shutil.copy(root / "vmlinuz", folder / "kernel")
    make_disk = [ensure_program("mke2fs", "e2fsprogs"), "-q", "-t", "ext4", "-E", "lazy_itable_init=0"]
    sh([*make_disk, "-d", str(root), str(folder / "root.img"), "8G"])
    sh([*make_disk, str(folder / "data.img"), "32G"])
    return folder


class VirtualMachine:
    """One new host, switched off. `lab` has its inventory. Its only connection is SSH from a port of loopback."""

    def __init__(self, folder: Path, version: str) -> None:
        self.lab = Lab(name="power", state=folder / "operator", os="debian12", nodes=())
        self._folder = folder
        self._image = ensure_image()
        self._port = free_port()
        self._qemu: subprocess.Popen[bytes] | None = None
        for disk in DISKS:
            sh(["cp", "--sparse=always", str(self._image / disk), str(folder)])
        access.make_key(self.lab.state)
        inventory = INVENTORY.format(
            lab=self.lab, version=version, port=self._port, archive=releases.pattern()
        )
        self.lab.inventory.write_text(inventory, "utf-8")

    def first_boot(self) -> None:
        """Boot, shorten the later boots, and save the new host keys."""
        self.boot()
        self.execute(f"systemctl mask --no-reload {NEEDLESS_UNITS} && sync")

    def boot(self) -> None:
        """Switch it on, and wait until systemd has started everything."""
        console = self._folder / "console"
        with console.open("wb") as output:
            self._qemu = subprocess.Popen(
                self._command(), stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
        deadline = time.monotonic() + 3 * PATIENCE
        while not self._answers():
            assert self._qemu.poll() is None, console.read_text(errors="replace")
            assert time.monotonic() < deadline, console.read_text(errors="replace")
            time.sleep(1)
        self.execute("systemctl is-system-running --wait || :")

    def cut_power(self) -> None:
        """Kill qemu, which loses the guest's memory. No write to a disk is torn or reordered."""
        if self._qemu:
            self._qemu.kill()
            self._qemu.wait()

    def remove(self) -> None:
        """Switch it off, and delete its disks."""
        self.cut_power()
        for disk in DISKS:
            (self._folder / disk).unlink()

    def execute(self, commands: str) -> str:
        """Run shell commands as root, and return their output. Raises Failed if they fail."""
        options = (
            f"Port={self._port}",
            f"IdentityFile={self.lab.key}",
            f"UserKnownHostsFile={self.lab.known_hosts}",
            "StrictHostKeyChecking=accept-new",
            "IdentitiesOnly=yes",
            "BatchMode=yes",
            "ConnectTimeout=20",
            "KexAlgorithms=curve25519-sha256",  # the default takes an emulated processor seconds
        )
        ssh = ["ssh", "-Fnone", *(f"-o{option}" for option in options), "ops@127.0.0.1"]
        return sh([*ssh, shlex.join(["sudo", "sh", "-c", commands])], timeout=2 * PATIENCE)

    def _answers(self) -> bool:
        try:
            self.execute("true")
        except Failed:
            return False
        return True

    def _command(self) -> list[str]:
        public_key = self.lab.key.with_suffix(".pub").read_text("ascii").split()[1]
        command = [ensure_program("qemu-system-x86_64", "qemu-system-x86"), "-nodefaults", "-no-reboot"]
        command += ["-accel", "tcg", "-cpu", "qemu64,+rdrand", "-m", "1536"]
        command += ["-display", "none", "-serial", "stdio"]
        command += ["-kernel", str(self._image / "kernel")]
        command += ["-append", f"{KERNEL_ARGUMENTS} ssh_key={public_key}"]
        command += ["-nic", f"user,model=virtio-net-pci,restrict=on,hostfwd=tcp:127.0.0.1:{self._port}-:22"]
        command += ["-device", "nvme,serial=lab"]
        for disk in DISKS:
            command += ["-drive", f"id={disk},file={self._folder / disk},format=raw,if=none,cache=unsafe"]
            command += ["-device", f"nvme-ns,drive={disk}"]
        return command
