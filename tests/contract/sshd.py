"""A real sshd on loopback for one test, with its own port, keys and configuration."""

import getpass
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, SshSpec, Version
from tests.contract.processes import children, command_line
from tests.ports import free_port
from tests.waiting import PATIENCE, until

SSHD = shutil.which("sshd", path="/usr/sbin:/usr/local/sbin:/usr/bin:/sbin") or ""
USER = getpass.getuser()

CONFIG = """
ListenAddress 0.0.0.0
Port {port}
HostKey {host_key}
AuthorizedKeysFile {folder}/authorized_keys
PidFile {folder}/sshd.pid
StrictModes no
UsePAM no
PermitRootLogin yes
PasswordAuthentication no
KbdInteractiveAuthentication no
# ssh would prefer this key exchange, which takes longer than all the rest of a login
KexAlgorithms -sntrup761*
# bash then leaves the tester's own .bashrc alone
SetEnv SHLVL=5
"""


def make_key(path: Path, passphrase: str = "", kind: str = "ed25519") -> Path:
    """Make a key pair with ssh-keygen, as an operator does. It is as cheap to make and to open as possible."""
    cheap = ["-a", "1", "-b", "2048"] if kind == "rsa" else ["-a", "1"]
    subprocess.run(["ssh-keygen", "-q", "-t", kind, *cheap, "-N", passphrase, "-f", str(path)], check=True)
    return path


def _quick_key(path: Path) -> Path:
    """Make a key pair like `make_key`, without starting a program: hundreds of servers need two each."""
    key = Ed25519PrivateKey.generate()
    path.touch(0o600)
    path.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()))
    public_key = key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH)
    path.with_name(f"{path.name}.pub").write_bytes(public_key + b"\n")
    return path


def public(path: Path) -> str:
    """Return a public key without its comment."""
    kind, blob = path.with_name(path.name + ".pub").read_text().split()[:2]
    return f"{kind} {blob}"


def fingerprint(path: Path) -> str:
    """The fingerprint as OpenSSH prints it."""
    listing = subprocess.run(["ssh-keygen", "-lf", str(path)], check=True, capture_output=True, text=True)
    return listing.stdout.split()[1]


@dataclass
class Sshd:
    """One sshd, with the key and the known_hosts file of its client."""

    folder: Path
    key: Path
    host_key: Path
    known_hosts: Path
    options: tuple[str, ...] = ()
    port: int = field(default_factory=free_port)
    process: subprocess.Popen[bytes] | None = None

    @property
    def name(self) -> str:
        """The server's name in known_hosts."""
        return f"[127.0.0.1]:{self.port}"

    def start(self) -> None:
        """Start sshd, and wait for its PID file, which it writes once it listens."""
        pid_file = self.folder / "sshd.pid"
        pid_file.unlink(missing_ok=True)
        config = self.folder / "sshd_config"
        first = "\n".join(self.options)
        text = CONFIG.format(port=self.port, host_key=self.host_key, folder=self.folder)
        config.write_text(f"{first}\n{text}")
        # With -r, sshd does not load itself anew for each connection. From 9.8 on, the flag has no effect.
        self.process = subprocess.Popen([SSHD, "-D", "-r", "-f", config, "-E", self.folder / "sshd.log"])
        until(pid_file.exists, (self.folder / "sshd.log").read_text)

    def trust(self) -> None:
        """Add the server's host key to the client's known_hosts."""
        with self.known_hosts.open("a") as file:
            file.write(f"{self.name} {public(self.host_key)}\n")

    def sessions(self) -> list[int]:
        """The processes that serve one connection each."""
        assert self.process is not None
        return children(self.process.pid)

    def _session_processes(self) -> list[int]:
        """The sessions, and the children to which they hand the connection of a user other than root."""
        sessions = self.sessions()
        return sessions + [pid for pid in children(*sessions) if command_line(pid).startswith(b"sshd")]

    def signal_sessions(self, number: int) -> None:
        """Send a signal to every process that serves a connection. One may exit meanwhile."""
        for pid in self._session_processes():
            signal_all(pid, number)

    def stop(self) -> None:
        """Stop the listener and every session it still serves."""
        assert self.process is not None
        sessions = self._session_processes()
        self.process.terminate()
        self.process.wait(PATIENCE)
        for pid in sessions:
            signal_all(pid, signal.SIGKILL)

    def ssh(self, **overrides: object) -> SshSpec:
        """Return the SSH settings for this server. Keyword arguments override fields."""
        base: dict[str, object] = {
            "user": USER,
            "port": self.port,
            "key": self.key,
            "known_hosts": self.known_hosts,
        }
        return SshSpec(**{**base, **overrides})  # type: ignore[arg-type]

    def cluster(self, *names: str, **overrides: object) -> ClusterSpec:
        """A cluster whose nodes are all this server."""
        nodes = tuple(NodeSpec(name, "127.0.0.1", ssh=self.ssh(**overrides)) for name in names or ("n1",))
        return ClusterSpec("demo", Version(3, 6, 14), nodes, self.folder / "inventory.yaml")


def signal_all(pid: int, number: int) -> None:
    """Signal one process; it may be gone already."""
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        return


@contextmanager
def running(folder: Path, *options: str) -> Iterator[Sshd]:
    """Run a server during the block. The client knows its host key."""
    folder.mkdir(parents=True)
    if os.getuid() == 0:
        Path("/run/sshd").mkdir(exist_ok=True)
    server = Sshd(
        folder,
        _quick_key(folder / "user"),
        _quick_key(folder / "host"),
        folder / "known_hosts",
        tuple(options),
    )
    (folder / "authorized_keys").write_text(public(server.key) + "\n")
    server.start()
    server.trust()
    try:
        yield server
    finally:
        server.stop()
