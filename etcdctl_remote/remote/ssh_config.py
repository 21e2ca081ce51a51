"""Find out how a host is reached: the inventory first, then the operator's own OpenSSH.

We run `ssh -G` instead of parsing ~/.ssh/config: only OpenSSH itself gets Include, Match
and the defaults right. It costs about 5 ms and opens no connection. Start reading at `route`.
"""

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
from ..desired.inventory.ssh_target import SshTarget
from ..errors import UsageError
from ..local import presence

DEFAULT_IDENTITIES = ("id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk")
"""The keys that OpenSSH tries if its configuration names none, in its order."""
DEFAULT_KNOWN_HOSTS = (Path("~/.ssh/known_hosts"), Path("/etc/ssh/ssh_known_hosts"))
TOKEN = re.compile(r"%(.)|\$\{(\w+)\}")  # such as `%h`, or `${HOME}`
NOWHERE = Path(os.devnull)
"""The known_hosts file of a configuration that keeps no keys."""
MAX_JUMP_DEPTH = 8
"""The depth of nested jump hosts at which the configuration counts as a loop."""

SshConfig = Mapping[str, Sequence[str]]
"""The answer of `ssh -G` for one host: the values, by lower-case keyword. Empty if ssh is not installed."""


@dataclass(frozen=True)
class KnownKey:
    """One usable line of a known_hosts file."""

    names: str  # host patterns with commas between them, or one hashed name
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
    inventory_key: Path | None = None
    """The inventory's `ssh.key`: it must exist, and is tried first."""
    agent: str | None = None
    """The agent's socket; None means no agent."""
    certificates: tuple[Path, ...] = ()
    known_hosts: tuple[Path, ...] = DEFAULT_KNOWN_HOSTS
    accept_new: bool = False  # whether an unknown host key is accepted
    keys_in_memory: list[KnownKey] | None = field(default=None, compare=False, repr=False)
    """Where a read-only run records new keys, instead of in a file."""
    alias: str | None = None
    """OpenSSH's HostKeyAlias: the name the host key is filed under."""
    proxy_command: str | None = None
    bind_address: str | None = None
    """OpenSSH's BindAddress: the local address to connect from."""
    revocations: bool = False
    """Whether RevokedHostKeys names a file: only ssh can read each of its forms."""
    control_path: Path | None = None
    """OpenSSH's ControlPath: the socket of a connection that the operator may have opened already."""
    options: tuple[str, ...] = field(default=(), compare=False)
    """The inventory's connection settings as ssh options, for the command that we advise."""
    ssh_arguments: tuple[str, ...] = field(default=(), compare=False)
    """The arguments with which we run ssh: the inventory's settings, and last the host's name. ssh_config adds the rest."""

    @property
    def name_for_ssh(self) -> str:
        """The name that ssh looks up in its configuration, whose `HostName` may turn it into another `host`."""
        return self.ssh_arguments[-1] if self.ssh_arguments else self.host

    @property
    def key_name(self) -> str:
        """The server's name in known_hosts."""
        name = self.alias or self.host.lower()
        return name if self.alias or self.port == 22 else f"[{name}]:{self.port}"

    @property
    def unchecked(self) -> bool:
        """Whether every host key is accepted, because none is stored to compare it with."""
        return self.accept_new and self.known_hosts[0] == NOWHERE

    @property
    def ssh_command(self) -> str:
        """The command with which the operator can try the same route."""
        alias = ("-o", f"HostKeyAlias={self.alias}") if self.alias else ()
        words = ("ssh", "-p", str(self.port), *self.options, *alias, f"{self.user}@{self.name_for_ssh}")
        return shlex.join(words)

    def __str__(self) -> str:
        return str(SshTarget(self.host, self.user, self.port))


@dataclass(frozen=True)
class Route:
    """The route to a host: the hops in the order we connect to them, then the host."""

    target: Server
    hops: tuple[Server, ...] = ()

    def with_keys_in_memory(self, keys: list[KnownKey]) -> Route:
        """The same route, with new host keys recorded in memory only."""
        hops = tuple(replace(hop, keys_in_memory=keys) for hop in self.hops)
        return Route(replace(self.target, keys_in_memory=keys), hops)


def route(spec: SshSpec, host: str) -> Route:
    """Resolve one host: what the inventory says wins over OpenSSH's configuration."""
    config = ask_openssh(host, spec.user, spec.port)
    target = endpoint(spec, host, config)
    if spec.key is not None:  # the host is offered only this key; a jump host gets the others too
        arguments = ("-o", "IdentitiesOnly=yes", *target.ssh_arguments)
        target = replace(
            target, identities_only=True, identities=(spec.key.expanduser(),), ssh_arguments=arguments
        )
    jump = spec.jump or jump_of(config, host)
    if jump:  # jump hosts replace a ProxyCommand
        target = replace(target, proxy_command=None)
    if spec.jump:
        target = replace(target, options=(*target.options, "-J", ",".join(spec.jump)))
    return Route(target, resolve_hops(spec, jump))


def resolve_hops(spec: SshSpec, jump: Sequence[str], depth: int = 0) -> tuple[Server, ...]:
    """Resolve jump hosts. As in OpenSSH, only the first one may itself need a jump host."""
    if not jump:
        return ()
    if depth >= MAX_JUMP_DEPTH:
        raise UsageError(f"ProxyJump forms a loop at {jump[0]}", "fix ~/.ssh/config")
    servers: list[Server] = []
    for number, text in enumerate(jump):
        target = jump_host(text)
        user, host, port = target.user, target.host, target.port
        if number == 0:  # its own jump hosts, if any, come before it
            config = ask_openssh(host, user, port)
            servers += resolve_hops(spec, jump_of(config, host), depth + 1)
        else:
            config = ask_openssh(host, user, port, "-o", "ProxyJump=none")  # the hop before leads here
        hop = endpoint(replace(spec, user=user, port=port), host, config)
        proxy_command = None if servers else hop.proxy_command  # only the first server can have one
        # The inventory's key stays among the hop's `identities`, but need not work there.
        servers.append(replace(hop, inventory_key=None, proxy_command=proxy_command))
    return tuple(servers)


def endpoint(spec: SshSpec, name: str, config: SshConfig) -> Server:
    """Merge the inventory's settings with OpenSSH's answer for one server."""
    host = first_value(config, "hostname") or name
    port = spec.port or int(first_value(config, "port") or 22)
    user = spec.user or first_value(config, "user") or getpass.getuser()
    token_values = token_values_for(name, host, port, user, jump=first_value(config, "proxyjump") or "")
    alias = expand_tokens(first_value(config, "hostkeyalias") or "", token_values) or None
    token_values["k"] = alias or name  # %k is the HostKeyAlias
    proxy_command = expand_tokens(first_value(config, "proxycommand") or "", token_values, environment=False)
    inventory_key = spec.key.expanduser() if spec.key else None
    identities = []
    advised_options = []  # for the command that we advise
    arguments = []  # for the ssh that we run ourselves
    if inventory_key:
        identities.append(inventory_key)
        advised_options += ["-i", str(inventory_key)]
        arguments += ["-o", f"IdentityFile={literal(inventory_key)}"]
    if spec.known_hosts:
        known_hosts_option = ["-o", f"UserKnownHostsFile={literal(spec.known_hosts.expanduser())}"]
        advised_options += known_hosts_option
        arguments += known_hosts_option
    arguments += _user_and_port(spec.user, spec.port)
    return Server(
        host=host,
        port=port,
        user=user,
        identities=(*identities, *identities_of(config, token_values)),
        identities_only=first_value(config, "identitiesonly") == "yes",
        inventory_key=inventory_key,
        agent=agent_of(config),
        certificates=paths_of(config, "certificatefile", token_values),
        known_hosts=known_hosts_of(spec, config, token_values),
        accept_new=accepts_new(spec, config),
        alias=alias,
        proxy_command=proxy_command or None,
        bind_address=first_value(config, "bindaddress"),
        revocations=first_value(config, "revokedhostkeys") is not None,
        control_path=next(iter(paths_of(config, "controlpath", token_values)), None),
        options=tuple(advised_options),
        ssh_arguments=(*arguments, "--", name),
    )


def _user_and_port(user: str | None, port: int | None) -> list[str]:
    arguments = []
    if user:
        arguments += ["-l", user]
    if port:
        arguments += ["-p", str(port)]
    return arguments


def accepts_new(spec: SshSpec, config: SshConfig) -> bool:
    """Whether an unknown host key is accepted and recorded. A changed key never is."""
    if spec.host_keys is not None:
        return spec.host_keys == "accept-new"
    return first_value(config, "stricthostkeychecking") in ("accept-new", "no", "off", "false")


def token_values_for(name: str, host: str, port: int, user: str, jump: str) -> dict[str, str]:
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


def expand_tokens(value: str, token_values: Mapping[str, str], *, environment: bool = True) -> str:
    """Expand tokens such as `%h` and, with `environment`, variables such as `${HOME}`. Unknown ones stay as they are."""

    def replacement(match: re.Match[str]) -> str:
        letter, variable = match.groups()
        unexpanded = match.group()
        if letter:
            return token_values.get(letter) or unexpanded
        if environment:
            return os.environ.get(variable) or unexpanded
        return unexpanded

    return TOKEN.sub(replacement, value)


def paths_of(config: SshConfig, keyword: str, token_values: Mapping[str, str]) -> tuple[Path, ...]:
    """Return the files that a keyword names, with their paths expanded."""
    values = (value for value in config.get(keyword, ()) if value not in ("none", ""))
    return tuple(expand_home(expand_tokens(value, token_values)) for value in values)


def expand_home(path: str) -> Path:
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
    arguments = [*_user_and_port(user, port), *options]
    try:
        process = subprocess.run(  # noqa: S603 (arguments are a list, and `--` ends the options)
            ["ssh", "-G", *arguments, "--", host],  # noqa: S607 (the operator's own ssh)
            capture_output=True,
            stdin=subprocess.DEVNULL,
            timeout=20,
        )
    except FileNotFoundError, PermissionError, subprocess.TimeoutExpired:
        return {}
    if process.returncode:
        stderr = process.stderr.decode("utf-8", "replace").strip()
        raise UsageError(
            f"{host}: ssh -G could not read the OpenSSH configuration: {stderr}", "fix ~/.ssh/config"
        )
    return parse_answer(process.stdout.decode("utf-8", "replace"))


def parse_answer(text: str) -> dict[str, list[str]]:
    """Read the lines `keyword value` of `ssh -G`; keywords may repeat."""
    answer: dict[str, list[str]] = {}
    for line in text.splitlines():
        keyword, _, value = line.partition(" ")
        answer.setdefault(keyword.lower(), []).append(value.strip())
    return answer


def first_value(config: SshConfig, keyword: str) -> str | None:
    """Return a keyword's first value; None if it is absent, empty or `none`."""
    value = next(iter(config.get(keyword, ())), "none")
    return None if value in ("none", "") else value


def jump_of(config: SshConfig, name: str) -> tuple[str, ...]:
    """The hops of OpenSSH's own configuration, first hop first."""
    token_values = {
        "%": "%",
        "n": name,
        "h": first_value(config, "hostname") or "",
        "p": first_value(config, "port") or "",
        "r": first_value(config, "user") or "",
    }
    jump = expand_tokens(first_value(config, "proxyjump") or "", token_values, environment=False)
    return tuple(hop.strip() for hop in jump.split(",") if hop.strip())


def jump_host(text: str) -> SshTarget:
    """Read one hop. OpenSSH also allows it as a URL."""
    try:
        return SshTarget.split(text.removeprefix("ssh://").rstrip("/"))
    except ValueError as error:
        raise UsageError(f"not a valid jump host: {error}", "fix ProxyJump in ~/.ssh/config") from error


def identities_of(config: SshConfig, token_values: Mapping[str, str]) -> tuple[Path, ...]:
    """Return the configuration's key files, or OpenSSH's default ones if ssh is not installed."""
    default = tuple(Path.home() / ".ssh" / name for name in DEFAULT_IDENTITIES)
    return paths_of(config, "identityfile", token_values) if config else default


def agent_of(config: SshConfig) -> str | None:
    """The agent's socket: IdentityAgent, else SSH_AUTH_SOCK."""
    value = first_value(config, "identityagent") or ""
    if "identityagent" not in config or value == "SSH_AUTH_SOCK":
        return os.environ.get("SSH_AUTH_SOCK") or None
    if value.startswith("$"):
        return os.environ.get(value[1:].strip("{}")) or None
    return str(Path(value).expanduser()) if value else None  # empty for `IdentityAgent none`


def known_hosts_of(spec: SshSpec, config: SshConfig, token_values: Mapping[str, str]) -> tuple[Path, ...]:
    """Return the files to look a host key up in; a new key is added to the first."""
    if not config:  # ssh is not installed
        user_file, global_file = DEFAULT_KNOWN_HOSTS
        user_files: tuple[Path, ...] = (user_file.expanduser(),)
        global_files: tuple[Path, ...] = (global_file.expanduser(),)
    else:
        user_files = paths_in_line(config, "userknownhostsfile", token_values)
        global_files = paths_in_line(config, "globalknownhostsfile", token_values)
    if spec.known_hosts is not None:
        user_files = (spec.known_hosts.expanduser(),)
    return (*user_files, *global_files) or (NOWHERE,)


def paths_in_line(config: SshConfig, keyword: str, token_values: Mapping[str, str]) -> tuple[Path, ...]:
    """Return the files that `ssh -G` names in one line.

    ssh does not quote a name that has a space in it. So the longest run of words that names an existing file is
    taken as one name, or else a single word.
    """
    words = " ".join(config.get(keyword, ())).split()
    files = list[Path]()
    while words:
        longest_first = range(len(words), 0, -1)
        length = next(
            (
                count
                for count in longest_first
                if presence.surely(presence.exists, _path_of(words[:count], token_values))
            ),
            1,
        )
        if words[0] != "none":
            files.append(_path_of(words[:length], token_values))
        del words[:length]
    return tuple(files)


def _path_of(words: Sequence[str], token_values: Mapping[str, str]) -> Path:
    return expand_home(expand_tokens(" ".join(words), token_values))
