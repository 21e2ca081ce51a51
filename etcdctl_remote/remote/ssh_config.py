"""Find out how a host is reached: the inventory first, then the operator's own OpenSSH.

`ssh -G` is asked rather than ~/.ssh/config parsed: only OpenSSH itself gets Include, Match
and the defaults right. It costs about 5 ms and opens no connection.
"""

from __future__ import annotations

import getpass
import hashlib
import os
import re
import shlex
import socket
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from ..desired.inventory.model import SshSpec
from ..errors import UsageError

DEFAULT_IDENTITIES = ("id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk")
"""What `ssh -G` names by itself, in OpenSSH's order."""
DEFAULT_KNOWN_HOSTS = (Path("~/.ssh/known_hosts"), Path("/etc/ssh/ssh_known_hosts"))
TOKEN = re.compile(r"%(.)|\$\{(\w+)\}")
NOWHERE = Path(os.devnull)
"""The known_hosts file of a configuration that keeps no keys."""
DEPTH = 8
"""More hops than that is a loop in the configuration."""


@dataclass(frozen=True)
class KnownKey:
    """One usable line of a known_hosts file."""

    names: str
    kind: str
    blob: bytes
    revoked: bool
    file: Path
    line: int


@dataclass(frozen=True)
class Server:
    """One SSH server on the way to a host, and how we log in to it."""

    host: str
    """The name or address that we connect to."""
    port: int
    user: str
    identities: tuple[Path, ...] = ()
    """Private keys in the order to try; those that do not exist are skipped."""
    identities_only: bool = False
    """Offer no other agent key than those of `identities`."""
    required: Path | None = None
    """The key the inventory names: it must exist, and is tried first."""
    agent: str | None = None
    """The agent's socket; None means no agent."""
    certificates: tuple[Path, ...] = ()
    known_hosts: tuple[Path, ...] = DEFAULT_KNOWN_HOSTS
    accept_new: bool = False
    remembered: list[KnownKey] | None = field(default=None, compare=False, repr=False)
    """Where a read-only run records new keys, instead of in a file."""
    alias: str | None = None
    """OpenSSH's HostKeyAlias: the name the host key is filed under."""
    proxy_command: str | None = None
    source: str | None = None
    """OpenSSH's BindAddress: the local address to connect from."""
    revocations: bool = False
    """Whether RevokedHostKeys names a file: only ssh can read each of its forms."""
    shared: Path | None = None
    """OpenSSH's ControlPath: the socket of a connection that the operator may have opened already."""
    options: tuple[str, ...] = field(default=(), compare=False)
    """The inventory's connection settings, as ssh options."""
    by_name: tuple[str, ...] = field(default=(), compare=False)
    """ssh's arguments for this server: the inventory's settings and the name. OpenSSH's configuration adds the rest."""

    @property
    def key_name(self) -> str:
        """The name this server has in a known_hosts file."""
        name = self.alias or self.host.lower()
        return name if self.alias or self.port == 22 else f"[{name}]:{self.port}"

    @property
    def unchecked(self) -> bool:
        """Whether every host key is accepted, because none is stored to compare it with."""
        return self.accept_new and self.known_hosts[0] == NOWHERE

    @property
    def by_hand(self) -> str:
        """The ssh command line that uses the same route."""
        alias = ("-o", f"HostKeyAlias={self.alias}") if self.alias else ()
        name = self.by_name[-1] if self.by_name else self.host
        words = ("ssh", "-p", str(self.port), *self.options, *alias, f"{self.user}@{name}")
        return shlex.join(words)

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.user}@{host}:{self.port}"


@dataclass(frozen=True)
class Route:
    """The route to a host: the hops in the order we connect to them, then the host."""

    target: Server
    hops: tuple[Server, ...] = ()

    def remembering(self, keys: list[KnownKey]) -> Route:
        """The same route, with new host keys recorded in memory only."""
        hops = tuple(replace(hop, remembered=keys) for hop in self.hops)
        return Route(replace(self.target, remembered=keys), hops)


def route(spec: SshSpec, host: str) -> Route:
    """Resolve one host: what the inventory says wins over OpenSSH's configuration."""
    asked = ask_openssh(host, spec.user, spec.port)
    target = endpoint(spec, host, asked)
    if spec.key is not None:
        only = ("-o", "IdentitiesOnly=yes", *target.by_name)
        target = replace(target, identities_only=True, identities=(spec.key.expanduser(),), by_name=only)
    jump = spec.jump or jump_of(asked, host)
    if jump:
        target = replace(target, proxy_command=None)
    if spec.jump:
        target = replace(target, options=(*target.options, "-J", ",".join(spec.jump)))
    return Route(target, hops(spec, jump))


def hops(spec: SshSpec, jump: Sequence[str], depth: int = 0) -> tuple[Server, ...]:
    """Resolve jump hosts; the first may itself need a jump, as OpenSSH has it."""
    if not jump:
        return ()
    if depth >= DEPTH:
        raise UsageError(f"ProxyJump forms a loop at {jump[0]}", "fix ~/.ssh/config")
    found: list[Server] = []
    for number, text in enumerate(jump):
        user, host, port = parse_hop(text)
        asked = ask_openssh(host, user, port, *([] if number == 0 else ["-o", "ProxyJump=none"]))
        if number == 0:
            found += hops(spec, jump_of(asked, host), depth + 1)
        hop = endpoint(replace(spec, user=user, port=port), host, asked)
        found.append(replace(hop, required=None, proxy_command=None if found else hop.proxy_command))
    return tuple(found)


def endpoint(spec: SshSpec, name: str, asked: Mapping[str, Sequence[str]]) -> Server:
    """Merge the inventory's settings with OpenSSH's answer for one server."""
    host = first(asked, "hostname") or name
    port = spec.port or int(first(asked, "port") or 22)
    user = spec.user or first(asked, "user") or getpass.getuser()
    known = tokens(name, host, port, user, jump=first(asked, "proxyjump") or "")
    alias = expanded(first(asked, "hostkeyalias") or "", known) or None
    known["k"] = alias or name
    required = spec.key.expanduser() if spec.key else None
    own = literal(spec.known_hosts.expanduser()) if spec.known_hosts else None
    trusted = ("-o", f"UserKnownHostsFile={own}") if own else ()
    return Server(
        host=host,
        port=port,
        user=user,
        identities=((required,) if required else ()) + (identities_of(asked, known)),
        identities_only=first(asked, "identitiesonly") == "yes",
        required=required,
        agent=agent_of(asked),
        certificates=paths(asked, "certificatefile", known),
        known_hosts=known_hosts_of(spec, asked, known),
        accept_new=accepts_new(spec, asked),
        alias=alias,
        proxy_command=expanded(first(asked, "proxycommand") or "", known, environment=False) or None,
        source=first(asked, "bindaddress"),
        revocations=first(asked, "revokedhostkeys") is not None,
        shared=next(iter(paths(asked, "controlpath", known)), None),
        options=(*(("-i", str(required)) if required else ()), *trusted),
        by_name=(
            *(("-o", f"IdentityFile={literal(required)}") if required else ()),
            *trusted,
            *(("-l", spec.user) if spec.user else ()),
            *(("-p", str(spec.port)) if spec.port else ()),
            "--",
            name,
        ),
    )


def accepts_new(spec: SshSpec, asked: Mapping[str, Sequence[str]]) -> bool:
    """Whether an unknown host key is accepted and recorded. A changed key never is."""
    if spec.host_keys is not None:
        return spec.host_keys == "accept-new"
    return first(asked, "stricthostkeychecking") in ("accept-new", "no", "off", "false")


def tokens(name: str, host: str, port: int, user: str, jump: str) -> dict[str, str]:
    """Return what `%` and a letter stand for in a configuration: ssh_config(5), TOKENS."""
    local = socket.gethostname()
    connection = hashlib.sha1(f"{local}{host}{port}{user}{jump}".encode()).hexdigest()  # noqa: S324 (as OpenSSH has it)
    return {
        "%": "%",
        "C": connection,
        "d": str(Path.home()),
        "h": host,
        "i": str(os.getuid()),
        "j": jump,
        "k": name,
        "L": local.partition(".")[0],
        "l": local,
        "n": name,
        "p": str(port),
        "r": user,
        "u": getpass.getuser(),
    }


def expanded(value: str, known: Mapping[str, str], *, environment: bool = True) -> str:
    """Expand tokens and variables. Unknown ones stay as they are."""

    def meant(found: re.Match[str]) -> str:
        letter, variable = found.groups()
        if variable and not environment:
            return found[0]
        return (os.environ.get(variable) if variable else known.get(letter)) or found[0]

    return TOKEN.sub(meant, value)


def paths(asked: Mapping[str, Sequence[str]], keyword: str, known: Mapping[str, str]) -> tuple[Path, ...]:
    """Return the files that a keyword names, with their paths expanded."""
    values = (value for value in asked.get(keyword, ()) if value not in ("none", ""))
    return tuple(home(expanded(value, known)) for value in values)


def home(path: str) -> Path:
    """Expand `~`. The path stays as it is if the user is unknown."""
    try:
        return Path(path).expanduser()
    except RuntimeError:
        return Path(path)


def literal(path: Path) -> str:
    """Write a path so that ssh takes every character of it as it is."""
    text = str(path).replace("%", "%%")
    return f'"{text}"' if re.search(r"\s", text) else text


def ask_openssh(host: str, user: str | None, port: int | None, *options: str) -> dict[str, list[str]]:
    """Run `ssh -G`; empty if there is no OpenSSH client here.

    User and port are passed along because `Match user` may depend on them.
    """
    given = [*(["-l", user] if user else []), *(["-p", str(port)] if port else []), *options]
    try:
        done = subprocess.run(  # noqa: S603 (arguments are a list, and `--` ends the options)
            ["ssh", "-G", *given, "--", host],  # noqa: S607 (the operator's own ssh)
            capture_output=True,
            stdin=subprocess.DEVNULL,
            timeout=20,
        )
    except (FileNotFoundError, PermissionError, subprocess.TimeoutExpired):
        return {}
    if done.returncode:
        seen = done.stderr.decode("utf-8", "replace").strip()
        raise UsageError(
            f"{host}: ssh -G could not read the OpenSSH configuration: {seen}", "fix ~/.ssh/config"
        )
    return parse_answer(done.stdout.decode("utf-8", "replace"))


def parse_answer(text: str) -> dict[str, list[str]]:
    """Read the lines `keyword value` of `ssh -G`; keywords may repeat."""
    answer: dict[str, list[str]] = {}
    for line in text.splitlines():
        keyword, _, value = line.partition(" ")
        answer.setdefault(keyword.lower(), []).append(value.strip())
    return answer


def first(asked: Mapping[str, Sequence[str]], keyword: str) -> str | None:
    """The first value of a keyword; None if it is absent or `none`."""
    values = asked.get(keyword) or ("none",)
    return None if values[0] in ("none", "") else values[0]


def jump_of(asked: Mapping[str, Sequence[str]], name: str) -> tuple[str, ...]:
    """The hops of OpenSSH's own configuration, first hop first."""
    letters = {"h": "hostname", "p": "port", "r": "user"}
    known = {"%": "%", "n": name} | {letter: first(asked, word) or "" for letter, word in letters.items()}
    jump = expanded(first(asked, "proxyjump") or "", known, environment=False)
    return tuple(hop.strip() for hop in jump.split(",") if hop.strip())


def parse_hop(text: str) -> tuple[str | None, str, int | None]:
    """Split `[ssh://][user@]host[:port]`; an IPv6 address with a port needs brackets."""
    user, _, address = text.removeprefix("ssh://").rstrip("/").rpartition("@")
    host = address
    port = ""
    if address.startswith("["):
        host, _, port = address[1:].partition("]")
        port = port.removeprefix(":")
    elif address.count(":") == 1:
        host, _, port = address.partition(":")
    if not host or host.startswith("-") or (port and not port.isdigit()):
        raise UsageError(f"not a valid jump host: {text!r}", "write it as [user@]host[:port]")
    return user or None, host, int(port) if port else None


def identities_of(asked: Mapping[str, Sequence[str]], known: Mapping[str, str]) -> tuple[Path, ...]:
    """Return the keys of the configuration, or those that OpenSSH looks for where there is no OpenSSH to ask."""
    default = tuple(Path.home() / ".ssh" / name for name in DEFAULT_IDENTITIES)
    return paths(asked, "identityfile", known) if asked else default


def agent_of(asked: Mapping[str, Sequence[str]]) -> str | None:
    """The agent's socket: IdentityAgent, else SSH_AUTH_SOCK."""
    if "identityagent" not in asked:
        return os.environ.get("SSH_AUTH_SOCK") or None
    value = first(asked, "identityagent") or ""
    if value == "SSH_AUTH_SOCK":
        return os.environ.get("SSH_AUTH_SOCK") or None
    if value.startswith("$"):
        return os.environ.get(value[1:].strip("{}")) or None
    return str(Path(value).expanduser()) if value else None


def known_hosts_of(
    spec: SshSpec, asked: Mapping[str, Sequence[str]], known: Mapping[str, str]
) -> tuple[Path, ...]:
    """Return the files to look a host key up in; a new key is added to the first."""
    if not asked:
        own, shared = (tuple(path.expanduser() for path in DEFAULT_KNOWN_HOSTS[n : n + 1]) for n in (0, 1))
    else:
        own, shared = (each_of(asked, f"{kind}knownhostsfile", known) for kind in ("user", "global"))
    if spec.known_hosts is not None:
        own = (spec.known_hosts.expanduser(),)
    return (*own, *shared) or (NOWHERE,)


def each_of(asked: Mapping[str, Sequence[str]], keyword: str, known: Mapping[str, str]) -> tuple[Path, ...]:
    """Return the files that `ssh -G` names in one line: it puts no quotes around one with a space in its name."""
    words = " ".join(asked.get(keyword, ())).split()
    found = list[Path]()
    while words:
        ends = range(len(words), 0, -1)
        longest = next((end for end in ends if _file(words[:end], known).exists()), 1)
        found += [_file(words[:longest], known)] if words[0] != "none" else []
        del words[:longest]
    return tuple(found)


def _file(words: Sequence[str], known: Mapping[str, str]) -> Path:
    return home(expanded(" ".join(words), known))
