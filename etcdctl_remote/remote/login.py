"""Log in with a key: the inventory's, one from the agent, or one that OpenSSH would try."""

import io
import os
import shlex
import socket
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import paramiko
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_pem_private_key,
    load_ssh_public_identity,
)

from ..desired.inventory.encoding import read_bounded
from ..errors import LoginFailed, Problem
from ..local.debug_log import log_work
from ..values.secret import Secret
from .host_keys import fingerprint
from .private_key_files import is_public, may_exist, public_blob
from .ssh_config import Server


def refuse_passphrase_prompt(path: Path) -> Secret:
    raise LoginFailed(
        f"the key {path} needs a passphrase, but this run cannot ask for it",
        f"add it to the agent: ssh-add {shlex.quote(str(path))}",
    )


@dataclass
class SshKeys:
    """Private keys, each read and unlocked once for all hosts."""

    passphrase: Callable[[Path], Secret] = refuse_passphrase_prompt
    tell: Callable[[str], None] = lambda line: None
    """Shows the operator a line."""
    _loaded: dict[Path, paramiko.PKey | Problem] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    @property
    def asks(self) -> bool:
        """Whether we can prompt for a passphrase."""
        return self.passphrase is not refuse_passphrase_prompt

    def files(
        self, paths: Iterable[Path], unusable: list[LoginFailed], *, ask: bool
    ) -> Iterator[paramiko.PKey]:
        """Yield the keys of files; `ask` allows passphrase prompts. Why a file was skipped is added to `unusable`."""
        for path in paths:
            try:
                refuse_open_to_others(path)
                if ask or not has_passphrase(path):
                    yield self.load(path)
                else:
                    yield self._load_without_asking(path)
            except LoginFailed as problem:
                unusable.append(problem)

    def _load_without_asking(self, path: Path) -> paramiko.PKey:
        """Return a key that was unlocked before; LoginFailed if it was not."""
        key = self._loaded.get(path)
        if isinstance(key, paramiko.PKey):
            return key
        return read_key(path, refuse_passphrase_prompt(path).reveal)  # the refusal raises before `read_key`

    def load(self, path: Path) -> paramiko.PKey:
        """Read a key file, asking for its passphrase if it has one."""
        with self._lock:
            if path not in self._loaded:
                try:
                    self._loaded[path] = self._read(path)
                except Problem as problem:
                    self._loaded[path] = problem
            outcome = self._loaded[path]
        if isinstance(outcome, Problem):
            raise outcome
        return outcome

    def describe(self, key: paramiko.PKey) -> str:
        """Name a key by its kind, its public fingerprint and its source."""
        paths = (str(path) for path, loaded in self._loaded.copy().items() if loaded is key)
        certificate = ", with its certificate" if key.public_blob else ""  # paramiko's name for a certificate
        return f"{_name_of(key)} from {next(paths, 'the agent')}{certificate}"

    def _read(self, path: Path) -> paramiko.PKey:
        try:
            return read_key(path, password=None)
        except TypeError:  # the key has a passphrase
            return self._unlock(path)

    def _unlock(self, path: Path) -> paramiko.PKey:
        secret = self.passphrase(path)
        try:
            return read_key(path, secret.reveal)
        except LoginFailed as problem:
            raise LoginFailed(
                f"wrong passphrase for the key {path}", "run the task again and retype the passphrase"
            ) from problem

    def candidates(
        self,
        server: Server,
        agent: tuple[paramiko.AgentKey, ...],
        unusable: list[LoginFailed],
        *,
        ask: bool = False,
    ) -> Iterator[paramiko.PKey]:
        """Yield keys in OpenSSH's order: the agent's copies of configured key files, its other keys, the other files.

        A key that the inventory names comes before all others, because it is the first of `server.identities`.
        """
        agent_keys = {key.blob: key for key in agent}
        key_files: list[Path] = []
        for path in server.identities:
            blob = public_blob(path)
            if blob in agent_keys:
                yield agent_keys.pop(blob)
            elif path == server.inventory_key:
                yield attach_certificate(self.load(path), server)
            else:
                key_files.append(path)
        if not server.identities_only:
            yield from agent_keys.values()
        for key in self.files(filter(may_exist, key_files), unusable, ask=ask):
            yield attach_certificate(key, server)


def _name_of(key: paramiko.PKey) -> str:
    return f"{key.get_name()} {fingerprint(key.asbytes())}"


def refuse_open_to_others(path: Path) -> None:
    """Raise LoginFailed for a private key that others may read: ssh does not use it either."""
    with suppress(OSError):
        status = path.stat()
        if status.st_uid == os.getuid() and status.st_mode & 0o077 and not is_public(path):
            raise LoginFailed(
                f"the key {path} is accessible to other users, so it is not used (ssh also ignores it)",
                f"chmod 600 {shlex.quote(str(path))}",
            )


def has_passphrase(path: Path) -> bool:
    try:
        read_key(path, password=None)
    except TypeError:
        return True
    except LoginFailed:
        return False
    return False


def read_key(path: Path, password: bytes | None) -> paramiko.PKey:
    """Read one key file; TypeError if it has a passphrase and none was given."""
    try:
        text = read_bounded(path)
        if b"-----BEGIN PRIVATE" in text or b"-----BEGIN ENCRYPTED" in text:
            return read_pkcs8(path, password)
        return paramiko.PKey.from_path(path, password)  # type: ignore[arg-type]
    except TypeError:
        if password is None:
            raise
        return paramiko.PKey.from_path(path, None)  # a passphrase was given, but the key has none
    except OSError as error:
        raise LoginFailed(f"the key {path} cannot be read: {error.strerror}", "fix `ssh.key`") from error
    except (ValueError, UnsupportedAlgorithm, paramiko.SSHException, paramiko.pkey.UnknownKeyType) as error:
        if is_public(path):
            raise _public_key_error(path) from error
        raise LoginFailed(
            f"{path} is not a private key in a supported format: {error}", "set `ssh.key` to another key"
        ) from error


def read_pkcs8(path: Path, password: bytes | None) -> paramiko.PKey:
    """Read a PKCS #8 key, as openssl and cloud providers write it. It is converted to OpenSSH's form for paramiko."""
    loaded: Any = load_pem_private_key(path.read_bytes(), password)
    text = loaded.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()).decode()
    kind = loaded.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).split()[0]
    classes: dict[bytes, Any] = {b"ssh-rsa": paramiko.RSAKey, b"ssh-ed25519": paramiko.Ed25519Key}
    key_class = classes.get(kind, paramiko.ECDSAKey)
    key: paramiko.PKey = key_class(file_obj=io.StringIO(text))
    certificate = path.with_name(f"{path.name}-cert.pub")
    if may_exist(certificate):
        key.load_certificate(str(certificate))
    return key


def _public_key_error(path: Path) -> LoginFailed:
    private = path.with_suffix("") if path.suffix == ".pub" else None
    return LoginFailed(
        f"{path} is a public key, but the private key is needed",
        f"set `ssh.key: {private}`" if private else "set `ssh.key` to the private key",
    )


def attach_certificate(key: paramiko.PKey, server: Server) -> paramiko.PKey:
    """Attach the CertificateFile that belongs to the key, if there is one."""
    for path in server.certificates:
        with suppress(OSError, ValueError, UnsupportedAlgorithm, paramiko.SSHException):
            certificate: Any = load_ssh_public_identity(path.read_bytes())
            public_key: Any = load_ssh_public_identity(f"{key.get_name()} {key.get_base64()}".encode())
            if certificate.public_key() == public_key:
                key.load_certificate(str(path))
    return key


class SocketAgent(paramiko.agent.AgentSSH):
    """The agent behind a given socket: paramiko itself knows only SSH_AUTH_SOCK."""

    def __init__(self, path: str | None) -> None:
        super().__init__()
        if path:
            with suppress(OSError, paramiko.SSHException):
                agent_socket = socket.socket(socket.AF_UNIX)
                agent_socket.settimeout(120)  # a person may have to touch a token
                agent_socket.connect(path)
                self._connect(agent_socket)  # type: ignore[attr-defined]

    def close(self) -> None:
        self._close()  # type: ignore[attr-defined]


@dataclass(frozen=True)
class KeyLogin:
    """Public key login with the fewest tries: a server hangs up after about six."""

    server: Server
    host: str
    keyring: SshKeys
    ask: bool = False
    """Whether to ask for passphrases of keys that the inventory does not name."""

    def authenticate(self, transport: paramiko.Transport) -> None:
        """Try the keys until one is accepted. paramiko calls this once the host key is trusted."""
        agent = SocketAgent(self.server.agent)
        tried: list[str] = []
        unusable: list[LoginFailed] = []
        try:
            for key in self.keyring.candidates(self.server, agent.get_keys(), unusable, ask=self.ask):
                with log_work(self.host, f"offer {self.keyring.describe(key)}") as outcome:
                    if self.try_key(transport, key, tried):
                        return
                    outcome.result = "refused"
        finally:
            agent.close()
        raise self.refused(tried, unusable)

    def try_key(self, transport: paramiko.Transport, key: paramiko.PKey, tried: list[str]) -> bool:
        """Offer one key, add it to `tried`, and return whether the server accepted it."""
        tried.append(_name_of(key))
        try:
            further_methods = transport.auth_publickey(self.server.user, key)
        except paramiko.BadAuthenticationType as error:
            raise self.other_methods_error(error.allowed_types) from error
        except paramiko.AuthenticationException as error:
            if "timeout" in str(error):  # the host did not respond, which says nothing about the key
                raise paramiko.SSHException(str(error)) from error
            if not transport.is_active():
                raise self.refused(tried) from error
            return False
        if further_methods:  # the key was accepted, but the server wants a second factor
            raise self.other_methods_error(further_methods)
        return True

    def other_methods_error(self, methods: list[str]) -> LoginFailed:
        return LoginFailed(
            f"{self.host}: {self.server} requires {', '.join(methods)} to log in, but etcdctl-remote only uses keys",
            "allow login with a key alone (`PubkeyAuthentication`, `AuthenticationMethods` in its sshd_config). Or share "
            "your own login: put `ControlMaster auto`, `ControlPath ~/.ssh/%C` and `ControlPersist 1h` under `Host *` "
            f"in ~/.ssh/config, log in once with `{self.server.ssh_command}`, then run the task again",
        )

    def refused(self, tried: list[str], unusable: Sequence[LoginFailed] = ()) -> LoginFailed:
        reason = f"refused {', '.join(tried)}" if tried else "needs a key, but no usable key was found"
        files = ", ".join(str(path) for path in self.server.identities) or "no key file"
        files += " and the agent" if self.server.agent else ""
        unusable_reasons = "".join(f"; {problem.message}" for problem in unusable)
        key_hint = f"{unusable[0].hint}; or " if unusable and unusable[0].hint else ""
        return LoginFailed(
            f"{self.host}: {self.server} {reason} (from {files}){unusable_reasons}",
            f"{key_hint}try `{self.server.ssh_command}`; set the user and key with "
            "`ssh: {user: …, key: …}`, or put the key on the host with ssh-copy-id",
        )


def unlock(server: Server, keyring: SshKeys, host: str) -> None:
    """Unlock the inventory's key unless the agent has it. This comes before connecting: sshd hangs up on slow typists."""
    path = server.inventory_key
    if path is None:
        return
    blob = public_blob(path)
    agent = SocketAgent(server.agent) if blob and server.agent else None
    agent_keys = {key.asbytes() for key in agent.get_keys()} if agent else set()
    if agent:
        agent.close()
    if blob not in agent_keys:
        try:
            keyring.load(path)
        except LoginFailed as problem:
            raise LoginFailed(f"{host}: {problem.message}", problem.hint) from problem
