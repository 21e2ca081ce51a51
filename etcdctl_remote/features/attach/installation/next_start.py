"""Check an attached member's next start: find the obstacles that can be observed, and plan a trial start for the rest."""

import shlex
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime

import yaml

from ....engine.installation.discovery.found import FoundEtcd
from ....observed.certificates.on_node import OwnersCertificate
from ....observed.diagnosis.overrides import FORBIDDEN_FLAGS
from ....observed.diagnosis.remedies import wording_on
from ....observed.diagnosis.start_obstacles import needs_repair
from ....observed.host.owners_files import read_files
from ....observed.state import HostState
from ....plan.steps.next_start import TryNextStart
from ....remote.host import Host
from ....values.finding import Finding
from ....values.fix import by_hand, on_host, run, see, steps, when
from .locate import Located

_FORCE = "force-new-cluster"


def overrides(etcd: FoundEtcd) -> Iterator[Finding]:
    """Find what forbids the next start: a second way to start it, unknown settings, `force-new-cluster`, or other data."""
    yield from stray_manifests(etcd)
    for unit in etcd.rival_units:
        fix = steps(
            "decide which of them is to run the member",
            when(
                "to keep this process",
                on_host("", f"sudo systemctl disable --now {unit}").remark("on that host"),
            ),
            by_hand("otherwise stop it for good").then(run("start")),
        )
        yield needs_repair(
            f"{unit} fails beside process {etcd.pid}, which {etcd.runner} has started on the same data", fix
        )
    if etcd.why_settings_unknown:
        fix = by_hand(etcd.settings_fix).then(run("start"))
        yield needs_repair(f"its settings are unknown, because {etcd.why_settings_unknown}", fix)
    changed = set(etcd.differs_from_unit if etcd.program else ())  # no `program`: a script starts etcd
    forced = etcd.flags.get(_FORCE) == "true"
    if _FORCE in changed and not etcd.config_file:
        forced = not forced  # the next start gets the opposite of what the running process has
    if forced:
        problem = f"{etcd.source_of(_FORCE)} sets {_FORCE}, which {FORBIDDEN_FLAGS[_FORCE]}"
        yield needs_repair(problem, by_hand("remove it there"))
    fix = by_hand("put the old value back there")
    if etcd.missing_files:
        fix = fix.or_else(f"put back the missing {' or '.join(etcd.missing_files)}")
    for flag in sorted(changed - {_FORCE}):
        problem = f"{etcd.source_of(flag)} has another {flag} than the running etcd, which may start it with other data"
        yield needs_repair(problem, fix)


def wrong_wal_dir(etcd: FoundEtcd, host: HostState) -> Iterator[Finding]:
    """Find a `wal-dir` that was added without moving the log."""
    if host.wrong_dir is None:
        return
    place = etcd.place_of("wal-dir")
    problem = f"its log lies in {etcd.data}/member/wal, but {place} leads to {host.wrong_dir.directories}"
    if host.wrong_dir.has_new_log:
        problem += ", where etcd has begun a new one"
    fix = by_hand(f"take back {place}").then(wording_on(host).start(host.node))
    runs_with_own_log = host.unit.active == "active" and not host.wrong_dir.has_new_log
    if not (host.unit.stopped or runs_with_own_log):
        fix = wording_on(host).stop().then(fix)
    yield needs_repair(problem, steps(when("if a disk is missing there", "mount it"), when("otherwise", fix)))


def stray_manifests(etcd: FoundEtcd) -> Iterator[Finding]:
    """Find the files that kubelet may take for the pod's manifest. Edits of that are then lost, and no stop holds."""
    manifest = etcd.runner.key
    for stray in etcd.stray_manifests:
        symptom = f"{stray.path} is a stray manifest, which kubelet may run instead of {manifest}"
        if stray.wins:
            symptom = f"kubelet runs the stray manifest {stray.path}, and ignores {manifest}"
        fix = on_host("", f"sudo mv -b {shlex.quote(stray.path)} /root/").remark("on that host")
        if stray.differences:
            symptom += f". They differ in {', '.join(stray.differences)}"
            fix = steps(
                by_hand(f"check that {manifest} is right").then(fix),
                "mend one host at a time, because that may restart the member",
            )
        yield needs_repair(symptom, fix)


def bad_certificates(certificates: Iterable[OwnersCertificate]) -> Iterator[Finding]:
    """Find certificates with which a member keeps its open connections, but would get no new ones."""
    now = datetime.now(UTC)
    used = (file for file in certificates if file.is_used)
    paths = {file.path for file in used if file.is_unreadable or (file.leaf and file.leaf.not_after < now)}
    if paths:
        yield needs_repair(
            f"expired or unreadable: {', '.join(sorted(paths))}", see("certs").which("says what to do")
        )


def plan_trial(host: Host, member: Located) -> TryNextStart:
    """Plan the trial of a member that a unit runs."""
    etcd = member.etcd
    config = ""
    if path := etcd.config_file:
        config = one_setting_a_line(read_files(host, etcd.config_reader, "whole", [path]).get(path, b""))
    return TryNextStart(
        host.name,
        unit=str(etcd.runner),
        data=member.data,
        wal=member.wal,
        cwd=etcd.cwd,
        config_file=path,
        config=config,
        reloads=etcd.runner.reloads,
    )


def one_setting_a_line(config: bytes) -> str:
    """Rewrite etcd's YAML config so that a script can append to it; empty if it is no map. Values keep their spelling."""
    root = None
    with suppress(yaml.YAMLError, RecursionError):
        root = yaml.compose(config, yaml.SafeLoader)
    if not isinstance(root, yaml.MappingNode):
        return ""
    root.flow_style = False
    for key, value in root.value:
        key.style = None  # no quotes
        if not isinstance(value, yaml.ScalarNode):
            value.flow_style = True  # `[a, b]` or `{a: b}`, on one line
        elif value.style:  # quoted, or a block of lines: double quotes write line breaks as `\n`
            value.style = '"'
    return str(yaml.serialize(root, width=sys.maxsize))
