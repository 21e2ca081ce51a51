"""Look at the etcd of another installation on one host: its process, unit, settings, certificates and member.

Nothing is changed. Its files are read, and its etcdctl is run, as the user that it runs as. A layout that cannot be
adopted raises Refused, with one sentence.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from ... import scripts
from ...desired.host.hostspec import programs
from ...desired.inventory import words
from ...desired.inventory.model import Version
from ...desired.layout import Layout
from ...errors import Refused
from ...etcd_api.denial import DENIAL
from ...observed.host_answer import BUILD, sections, with_answers
from ...observed.state import HostState
from ...observed.unit_state import UnitState
from ...remote.host import Command, Host
from ...values import untrusted
from ...values.codes import Coded
from ...values.secret import Login
from . import config
from .certificate_files import CertificateFiles, certificate_files, key_names

OLDEST = Version(3, 4, 0)
IMPORT = "save a snapshot with its own etcdctl, and run `restore --from FILE --foreign` on other hosts"
"""The way out for a cluster that cannot be adopted."""


@dataclass(frozen=True)
class Installation:
    """One running member, and how it was installed."""

    pid: int
    user: str
    program: str
    version: Version
    unit: str
    systemd: Mapping[str, list[str]]
    """What `systemctl show` says of the unit, by property."""
    flags: config.Flags
    """Its configuration, with absolute paths."""
    config_file: str = ""
    cwd: str = "/"
    runtime: tuple[str, ...] = ()
    """The variables of Go's runtime, `NAME=value` each."""
    open_files: int = 0
    tools: Mapping[str, str] = field(default_factory=dict)
    """The paths of etcdctl and etcdutl."""
    build: str = ""
    """The version of Debian's package, if the running program is its file."""
    timers: tuple[str, ...] = ()
    """Timers and cron files that mention etcd."""
    certificates: CertificateFiles = field(default_factory=CertificateFiles)
    ca_keys: tuple[str, ...] = ()
    """Files beside its CAs that are named like their keys. They are never read."""
    member: HostState = field(default_factory=lambda: HostState(""))
    """What the member answered."""
    auth: bool = False
    """Whether etcd's auth is on."""

    def shown(self, name: str) -> list[str]:
        """Return the values of one of the unit's properties; none if it is empty."""
        return [value for value in self.systemd.get(name, []) if value]

    def environment_files(self) -> list[str]:
        """List the files from which the unit takes variables."""
        return [value.partition(" (")[0] for value in self.shown("EnvironmentFiles")]


def look(host: Host, root: Login | None = None) -> Installation:
    """Find the one etcd of a host, and ask its member; as `root`, if that is given."""
    about = "look for a running etcd"
    output = host.run(Command(scripts.load("adoption/find"), (Layout.OWN,), about=about, writes=False)).text
    try:
        found = read_process(output)
        if path := found.config_file:
            (text,) = read_files(host, found.pid, [path])
            found = replace(found, flags=config.from_file(text.decode("utf-8", "replace")))
        found = replace(found, flags=config.absolute(found.flags, found.cwd))
        files = certificate_files(found.flags, lambda paths: read_files(host, found.pid, paths))
        return _asked(host, replace(found, certificates=files), root)
    except ValueError as error:
        raise Refused(Coded("not-adoptable", f"{host.name}: {error}")) from None


def read_files(host: Host, pid: int, paths: Sequence[str]) -> list[bytes]:
    """Read files as the user of a process; ValueError if it cannot read one."""
    about = "read the files of the running etcd"
    lines = host.run(
        Command(scripts.load("adoption/read"), (str(pid), *paths), about=about, writes=False)
    ).text
    contents = [untrusted.decoded(line) or b"" for line in lines.split("\n")] + [b""] * len(paths)
    if unread := [path for path, content in zip(paths, contents, strict=False) if not content]:
        raise ValueError(f"etcd could not start again, because its user cannot read {unread[0]}")
    return contents[: len(paths)]


def read_process(output: str) -> Installation:
    """Read the output of `adoption/find.sh`; ValueError says why this host cannot be adopted."""
    said = {name: said_values(lines) for name, lines in sections(output).items()}
    running = {name[8:]: facts for name, facts in said.items() if re.fullmatch("process [0-9]{1,9}", name)}
    if not running:
        raise ValueError("no etcd is running here: start the member, or name another host")
    if len(running) > 1:
        raise ValueError(f"{len(running)} etcd processes run here, and only hosts with one can be adopted")
    ((pid, facts),) = running.items()
    if "ours" in facts:
        raise ValueError("etcdctl-remote manages this etcd already: use the inventory that you have")
    if "contained" in facts:
        raise ValueError(f"etcd runs in a container or a static pod, which cannot be adopted: {IMPORT}")
    version, environment = _version(facts.get("version", "")), facts.get("environment", "").split("\0")
    unit, systemd = _unit(pid, facts)
    flags = config.from_process(facts.get("words", "").removesuffix("\0").split("\0")[1:], environment)
    cwd = untrusted.clean(facts.get("cwd", "/"))
    return Installation(
        pid=int(pid),
        user=words.user(facts.get("user", "").strip()),
        program=untrusted.clean(facts.get("program", "")).removesuffix(" (deleted)"),
        version=version,
        unit=unit,
        systemd=systemd,
        flags=flags,
        config_file=posixpath.join(cwd, flags["config-file"]) if "config-file" in flags else "",
        cwd=cwd,
        runtime=tuple(entry for entry in environment if re.fullmatch(r"GO[A-Z]+=[\w.,=-]+", entry, re.ASCII)),
        open_files=int(untrusted.matching(re.compile("[0-9]{1,10}"), facts.get("files", "").strip()) or 0),
        tools=_tools(version, facts.get("tools", "")),
        build=untrusted.matching(BUILD, facts.get("build")),
        timers=tuple(map(untrusted.clean, said.get("host", {}).get("timers", "").split())),
    )


def said_values(lines: Sequence[str]) -> dict[str, str]:
    """Read the lines that `lib/say.sh` prints."""
    pairs = (line.partition("=") for line in lines)
    return {key: (untrusted.decoded(value) or b"").decode("utf-8", "replace") for key, _, value in pairs}


def _version(text: str) -> Version:
    if not untrusted.matching(untrusted.RELEASE, text.strip()):
        raise ValueError("the running etcd does not say its version")
    version = Version.leading(text.strip())
    if version < OLDEST:
        raise ValueError(
            f"etcd {version} is older than 3.4: upgrade it with the tool that installed it first"
        )
    return version


def _unit(pid: str, facts: Mapping[str, str]) -> tuple[str, dict[str, list[str]]]:
    """Return the unit that exists to run this etcd. One that merely contains the process must never be stopped."""
    unit, shown = untrusted.matching(untrusted.SERVICE, facts.get("unit")), dict[str, list[str]]()
    for name, _, value in (line.partition("=") for line in facts.get("show", "").split("\n")):
        shown.setdefault(name, []).append(untrusted.clean(value))
    main, start, file = ("".join(shown.get(name, ())) for name in ("MainPID", "ExecStart", "FragmentPath"))
    if (
        not unit
        or main not in (pid, facts.get("parent", "").strip())
        or "etcd" not in start
        or file.startswith("/run/")
    ):
        raise ValueError(
            "etcd was not started by a systemd service of its own, so it could not be given back"
        )
    needing = " ".join((*shown.get("RequiredBy", ()), *shown.get("BoundBy", ()))).split()
    if needing and unit != "etcd.service":
        raise ValueError(
            f"{needing[0]} requires {unit}, which etcd.service would replace: change that to `Wants=`"
        )
    return unit, shown


def _tools(version: Version, lines: str) -> dict[str, str]:
    """Choose the first etcdctl and etcdutl of etcd's minor version. In 3.5, etcdctl can stand in for etcdutl."""
    found: dict[str, str] = {}
    for path, name in re.findall(
        rf"^(/\S*/(etcd[cu]tl)) \w+ version: {re.escape(version.line)}[.]", lines, re.M
    ):
        found.setdefault(name, words.remote_path(path))
    if version.line == "3.5" and "etcdctl" in found:
        found.setdefault("etcdutl", found["etcdctl"])
    if missing := [name for name in programs(version)[1:] if name not in found]:
        raise ValueError(
            f"there is no {missing[0]} {version.line} beside etcd or in /usr/local/bin: copy one there"
        )
    return found


def _asked(host: Host, found: Installation, root: Login | None) -> Installation:
    """Ask the member at the URL that its clients use."""
    endpoint = untrusted.url(
        found.flags.get("advertise-client-urls", "http://localhost:2379").partition(",")[0].rstrip("/")
    )
    data, keys = found.flags["data-dir"], key_names(found.certificates.ca_paths.values())
    etcdctl = (found.tools["etcdctl"], f"--endpoints={endpoint}", *found.certificates.etcdctl_flags)
    values = (str(found.pid), data, *keys, "--", *etcdctl)
    command = Command(scripts.load("adoption/ask"), values, about="ask the member", writes=False, timeout=90)
    login = b"%s:%s\n" % (root.user.encode(), root.password.reveal) if root else b""
    said = sections(host.run(replace(command, secret=bool(login)), login).text)
    if not said.get("data"):
        raise ValueError(
            f"its settings name {data}, but it runs with other data: restart it, or undo the edit"
        )
    unit = UnitState(active="active", sub="running", pid=found.pid)
    member = with_answers(HostState(host.name, unit=unit), said)
    ca_keys = tuple(key for key in keys if key in said.get("exist", []))
    return replace(
        found, member=member, ca_keys=ca_keys, auth=bool(DENIAL.search(" ".join(said.get("login", []))))
    )
