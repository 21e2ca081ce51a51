"""Look at the etcd of another installation on one host: its process, unit, settings, certificates and member.

Nothing is changed. Its files are read, and its etcdctl is run, as the user that it runs as. A host without one etcd
in a unit of its own raises Refused. Other obstacles are not checked here.
"""

import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Literal

from ... import scripts
from ...desired.host.build_host_spec import programs
from ...desired.inventory import value_checks
from ...desired.inventory.model import NodeSpec, Version
from ...desired.layout import Layout
from ...engine.installation.discovery import config
from ...engine.installation.discovery.candidates import HostScan
from ...engine.installation.discovery.files import key_names
from ...engine.installation.discovery.found import FoundEtcd
from ...engine.installation.discovery.search import search
from ...errors import Refused
from ...etcd.api.responses import DENIAL
from ...observed.connectivity.setup import MemberSetup, names_in_inventory
from ...observed.diagnosis.mixed_versions import line_of
from ...observed.host.answer import BUILD, read_encoded_values, with_answers
from ...observed.host.owners_files import Reader
from ...observed.host.unit_state import UnitState
from ...observed.state import HostState
from ...remote.host import Command, Host
from ...remote.runners import Unit
from ...values import untrusted
from ...values.codes import Coded
from ...values.groups import grouped
from ...values.secret import Login
from .certificate_files import IMPORT_ADVICE, CertificateFiles, read_certificate_files

OLDEST = Version(3, 4, 0)
_NO_UNIT = "etcd was not started by a systemd service of its own, so it could not be given back"


@dataclass(frozen=True)
class RunningEtcd:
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
    ignored: tuple[str, ...] = ()
    """The settings that etcd ignores. They are not among `flags`."""
    config_file: str = ""
    cwd: str = "/"
    next_version: str = ""
    """The version of its program, if that file was replaced after the start."""
    go_variables: tuple[str, ...] = ()
    """The variables of Go's runtime, `NAME=value` each."""
    open_files: int = 0  # its limit on open files
    tools: Mapping[str, str] = field(default_factory=dict)
    """The paths of etcdctl and etcdutl."""
    debian_build: str = ""
    """The version of Debian's package, if the running program comes from that package."""
    timers: tuple[str, ...] = ()
    """Timers and cron files that mention etcd."""
    config_managers: tuple[str, ...] = ()
    """Signs of Puppet or the like: services, and files that they maintain."""
    releases: tuple[str, ...] = ()
    """The paths in `Layout.RELEASES` that are named like one of our releases."""
    certificates: CertificateFiles = field(default_factory=CertificateFiles)
    ca_keys: tuple[str, ...] = ()
    """Files beside the CA certificates whose names suggest that they are the CAs' keys. They are never read."""
    member: HostState = field(default_factory=lambda: HostState(""))
    """What the member answered."""
    why_unasked: tuple[str, ...] = ()  # why the member could not be asked; empty if it was
    auth_is_on: bool = False

    @property
    def wal(self) -> str | None:
        """Its `wal-dir`, unless that is etcd's default."""
        path = self.flags.get("wal-dir")
        return None if path == Layout(data=self.flags["data-dir"]).wal_dir else path

    def setup_as(self, node: NodeSpec) -> MemberSetup:
        """Describe this member for the connection test."""
        return MemberSetup(
            node.name,
            self.flags,
            place=lambda flag: f"--{flag} of {self.unit}",
            addresses=names_in_inventory(node),
            runner=Unit(self.unit),
            reader=Reader(self.user, pid=self.pid),
            config_file=self.config_file,
        )

    @property
    def etcdctl(self) -> tuple[str, ...]:
        """The command line of the old installation's etcdctl, with certificates and the first advertised client URL."""
        url = self.flags.get("advertise-client-urls", "http://localhost:2379").partition(",")[0].rstrip("/")
        return (
            self.tools.get("etcdctl", "etcdctl"),
            f"--endpoints={untrusted.url(url)}",
            *self.certificates.etcdctl_flags,
        )

    @property
    def lacks_etcdutl(self) -> bool:
        """Whether its version needs an etcdutl that the host does not have."""
        return "etcdutl" in programs(self.version) and "etcdutl" not in self.tools

    @property
    def computes_gomaxprocs(self) -> bool:
        """Whether its unit computes GOMAXPROCS at each start. That is needless, because Go counts the processors itself."""
        return bool(re.search("GOMAXPROCS=[$`]", "".join(self.unit_property("ExecStart"))))

    @property
    def dependents(self) -> list[str]:
        """The units that systemd stops together with etcd's unit."""
        return " ".join((*self.unit_property("RequiredBy"), *self.unit_property("BoundBy"))).split()

    def unit_property(self, name: str) -> list[str]:
        """Return the values of one of the unit's properties; none if it is empty."""
        return [value for value in self.systemd.get(name, []) if value]

    def environment_files(self) -> list[str]:
        # Each value is `PATH (ignore_errors=no)`.
        return [value.partition(" (")[0] for value in self.unit_property("EnvironmentFiles")]

    def files(self) -> list[str]:
        """List the files that decide how this etcd starts: its unit, drop-ins, environment files and config file."""
        units = " ".join((*self.unit_property("FragmentPath"), *self.unit_property("DropInPaths"))).split()
        return list(filter(None, (*units, *self.environment_files(), self.config_file)))


def read_running_etcd(host: Host, root: Login | None = None) -> RunningEtcd:
    """Find the one etcd of a host, and ask its member. `root` is the login of etcd's root user, if auth is on."""
    try:
        etcd = require_one_running(search(host))
        values = (str(etcd.pid), str(etcd.runner), Layout.RELEASES)
        describe = Command(
            scripts.load("adoption/describe"), values, "look at the running etcd", writes=False
        )
        running = read_process(etcd, host.run(describe).text)
        if path := running.config_file:
            (text,) = read_files(host, running.pid, "whole", [path])
            running = replace(running, flags=config.from_file(text.decode("utf-8", "replace")))
    except ValueError as error:
        raise Refused(Coded("not-adoptable", f"{host.name}: {error}")) from None
    ignored = tuple(
        config.ignored_settings(running.flags, running.version, in_file=bool(running.config_file))
    )
    flags = config.absolute(
        {name: value for name, value in running.flags.items() if name not in ignored}, running.cwd
    )
    managers = _find_config_managers(host, running)
    running = _with_access(host, replace(running, flags=flags, ignored=ignored, config_managers=managers))
    return running if running.why_unasked else _ask_member(host, running, root)


def _find_config_managers(host: Host, running: RunningEtcd) -> tuple[str, ...]:
    about = "look for Puppet and the like"
    command = Command(scripts.load("adoption/agents"), tuple(running.files()), about=about, writes=False)
    return tuple(map(untrusted.clean, host.run(command).text.splitlines()))


def _with_access(host: Host, running: RunningEtcd) -> RunningEtcd:
    """Add the certificates with which the member can be asked, or the reasons why it cannot."""
    reasons = []
    if line_of(running.next_version) not in ("", running.version.minor_version):
        reasons.append(
            f"it runs etcd {running.version}, but its program was replaced by {running.next_version}: "
            "finish that upgrade first, one member at a time, or put the former programs back"
        )
    elif "etcdctl" not in running.tools:
        reasons.append(
            f"there is no etcdctl {running.version.minor_version} beside etcd or in /usr/local/bin: copy one there"
        )
    try:
        files = read_certificate_files(running.flags, partial(read_files, host, running.pid, "certificates"))
    except ValueError as error:
        return replace(running, why_unasked=(*reasons, str(error)))
    return replace(running, certificates=files, why_unasked=tuple(reasons))


def read_files(
    host: Host,
    pid: int,
    part: Literal["whole", "certificates"],
    paths: Sequence[str],
    *,
    secret: bool = False,
) -> list[bytes]:
    """Read files as the user of a process; ValueError if it cannot read one."""
    about = "read the files of the running etcd"
    command = Command(
        scripts.load("adoption/read"), (str(pid), part, *paths), about, writes=False, prints_secret=secret
    )
    contents = [untrusted.from_base64(line) or b"" for line in host.run(command).text.split("\n")]
    contents += [b""] * len(paths)  # in case the answer has too few lines
    if unreadable := [path for path, content in zip(paths, contents, strict=False) if not content]:
        raise ValueError(f"etcd could not start again, because its user cannot read {unreadable[0]}")
    return contents[: len(paths)]


def require_one_running(scan: HostScan) -> FoundEtcd:
    """Return the only etcd that runs on a host; ValueError says why this host cannot be adopted."""
    drill_folder = f"{Layout.OWN}/"  # a backup's test restore runs an etcd with its data there
    running = [
        candidate
        for candidate in scan.processes
        if not candidate.facts.get("database", "").startswith(drill_folder)
    ]
    if not running:
        raise ValueError("no etcd is running here")
    if len(running) > 1:
        raise ValueError(f"{len(running)} etcd processes run here, and only hosts with one can be adopted")
    (process,) = running
    if process.ours:
        raise ValueError("etcdctl-remote manages this etcd already: use the inventory that you have")
    etcd = next((candidate for candidate in scan.candidates() if candidate.pid == process.pid), None)
    if "contained" in process.facts or (etcd and not isinstance(etcd.runner, Unit)):
        raise ValueError(
            f"etcd runs in a container or a static pod, which cannot be adopted: {IMPORT_ADVICE}"
        )
    for service in scan.services:
        if service.platform and service.runs(process):
            raise ValueError(
                f"etcd is a part of {service.platform.name}, which cannot be adopted: {IMPORT_ADVICE}"
            )
    if etcd is None:
        raise ValueError(_NO_UNIT)
    return replace(etcd, flags=process.read_flags(strict=True))


def read_process(etcd: FoundEtcd, output: str) -> RunningEtcd:
    """Combine a found etcd with the output of `scripts/describe.sh`; ValueError says why this host cannot be adopted."""
    facts = read_encoded_values(output.splitlines())
    version = _version(facts.get("version", ""))
    environment = facts.get("runtime", "").split("\0")
    config_file = posixpath.join(etcd.cwd, etcd.flags["config-file"]) if "config-file" in etcd.flags else ""
    return RunningEtcd(
        pid=etcd.pid,
        user=value_checks.check_user(facts.get("user", "").strip()),
        program=untrusted.clean(facts.get("program", "")).removesuffix(" (deleted)"),
        version=version,
        next_version=untrusted.matching(untrusted.RELEASE, facts.get("next_version", "").strip()),
        unit=str(etcd.runner),
        systemd=_unit_properties(facts.get("show", "")),
        flags=etcd.flags,
        config_file=config_file,
        cwd=etcd.cwd,
        go_variables=tuple(
            entry for entry in environment if re.fullmatch(r"GO[A-Z]+=[\w.,=-]+", entry, re.ASCII)
        ),
        open_files=int(untrusted.matching(re.compile("[0-9]{1,10}"), facts.get("files", "").strip()) or 0),
        tools=_tools(version, facts.get("tools", "")),
        debian_build=untrusted.matching(BUILD, facts.get("build")),
        timers=tuple(map(untrusted.clean, facts.get("timers", "").split())),
        releases=tuple(map(untrusted.clean, facts.get("releases", "").splitlines())),
    )


def _version(text: str) -> Version:
    if not untrusted.matching(untrusted.RELEASE, text.strip()):
        raise ValueError("the running etcd does not say its version")
    version = Version.parse_leading(text.strip())
    if version < OLDEST:
        raise ValueError(
            f"etcd {version} is older than 3.4: upgrade it with the tool that installed it first"
        )
    return version


def _unit_properties(text: str) -> dict[str, list[str]]:
    """Parse the output of `systemctl show`.

    Raises ValueError unless the unit's own command is etcd. Stopping a unit such as supervisord's would stop others too.
    """
    pairs = map(untrusted.name_and_value, text.split("\n"))
    properties = grouped((name, untrusted.clean(value)) for name, value in pairs)
    transient = "".join(properties.get("FragmentPath", ())).startswith("/run/")
    if transient or "etcd" not in "".join(properties.get("ExecStart", ())):
        raise ValueError(_NO_UNIT)
    return properties


def _tools(version: Version, lines: str) -> dict[str, str]:
    """Choose the first etcdctl and etcdutl of etcd's minor version. In 3.5, etcdctl can stand in for etcdutl."""
    tools: dict[str, str] = {}
    for path, name in re.findall(  # such as `/usr/bin/etcdctl etcdctl version: 3.5.9`
        rf"^(/\S*/(etcd[cu]tl)) \w+ version: {re.escape(version.minor_version)}[.]", lines, re.M
    ):
        tools.setdefault(name, value_checks.check_remote_path(path))
    if version.minor_version == "3.5" and "etcdctl" in tools:
        tools.setdefault("etcdutl", tools["etcdctl"])
    return tools


def _ask_member(host: Host, running: RunningEtcd, root: Login | None) -> RunningEtcd:
    """Ask the member, if it really runs with the data and the log that its settings name."""
    data = running.flags["data-dir"]
    keys = key_names(running.certificates.ca_paths.values())
    log = running.wal or Layout(data=data).wal_dir
    values = (str(running.pid), data, log, *keys, "--", *running.etcdctl)
    command = Command(scripts.load("adoption/ask"), values, about="ask the member", writes=False, timeout=90)
    login = b"%s:%s\n" % (root.user.encode(), root.password.reveal) if root else b""
    answer = scripts.sections(host.run(replace(command, secret=bool(login)), login).text)
    directories = {"database": data, "log": log}
    if unused := [path for kind, path in directories.items() if kind not in answer.get("open", [])]:
        reason = f"its settings name {unused[0]}, but it runs with another directory: undo that edit before it restarts"
        return replace(running, why_unasked=(reason,))
    unit = UnitState(active="active", sub="running", pid=running.pid)
    member = with_answers(HostState(host.name, unit=unit), answer)
    ca_keys = tuple(key for key in keys if key in answer.get("exist", []))
    # The script tries to log in as an unknown user, which fails only if auth is on.
    was_denied = bool(DENIAL.search(" ".join(answer.get("login", []))))
    return replace(running, member=member, ca_keys=ca_keys, auth_is_on=was_denied)
