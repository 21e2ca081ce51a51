"""What the facts of one host mean for a deploy. Pure; every message has the value or the fix."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from statistics import median

from ..desired.etcd.release import ARCHES
from ..desired.host.hostspec import UNIT_PATH
from ..desired.inventory.model import ClusterSpec
from ..observed.findings import Finding, Result
from ..observed.foreign import STAYS
from ..pki.generation import Generation
from ..pki.profiles import Kind
from ..quantities import size
from .checked_host import GIB, MIB, Check, CheckedHost
from .facts import Facts
from .facts_command import ports
from .sockets import as_address
from .storage import config, data, disk, mounts, sandbox_findings

OLDEST_SYSTEMD = 239
"""RHEL 8's. What it does not know of our unit it ignores: see `unit`."""
RECORDED = "sudo log"
"""Forbids what sends keys, not every change: see `plan.keys`."""
LISTENER = "systemd-socket-"
"""The kernel's fifteen characters of the program that the network probe listens with."""
SKEW_WARN = 0.5
"""Seconds off the median. etcd warns above one; two nodes may be off in opposite directions."""
SKEW_FAIL = 60.0
"""Seconds. Certificates are dated back five minutes, so this one leaves time to drift further."""
MEMORY_FAIL = 128 * MIB
"""An empty etcd takes 30 to 60 MiB."""
MEMORY_WARN = 2 * GIB
NOFILE_FATAL = 150
"""etcd keeps that many descriptors for itself and ends when it has no more."""
NOFILE_WARN = 4096
UNLIMITED = 1 << 30
"""The kernel's own ceiling (fs.nr_open) for `infinity`."""


def judge(cluster: ClusterSpec, generation: Generation, facts: Mapping[str, Facts]) -> list[Finding]:
    """Run every check on every host we have facts of, in the inventory's order."""
    offsets = {name: found.clock - found.asked_at for name, found in facts.items()}
    middle = median(offsets.values()) if offsets else 0.0
    hosts = [
        CheckedHost(cluster, node, facts[node.name], generation, offsets[node.name] - middle)
        for node in cluster.nodes
        if node.name in facts
    ]
    return [finding for host in hosts for check in CHECKS for finding in check(host)]


def login(host: CheckedHost) -> Iterator[Finding]:
    user = host.node.ssh.user or "the login user"
    yield host.says("ssh", Result.PASS, f"logged in to {host.node.host}")
    if host.facts.uid == 0:
        how = "root" if host.node.ssh.user == "root" else f"{user} becomes root by sudo"
        yield host.says("sudo", Result.PASS, how)
    else:
        fix = "allow it by sudo, or `ssh: {user: root}`"
        yield host.says("sudo", Result.FAIL, f"commands run as uid {host.facts.uid}, not as root: {fix}")


def recorded(host: CheckedHost) -> Iterator[Finding]:
    """What lies in sudo's log later, readable for whoever reads logs."""
    if kept := host.facts.recorded:
        yield host.says(RECORDED, Result.FAIL if kept.given else Result.WARN, f"{kept} → {kept.way_out}")


def certificates(host: CheckedHost) -> Iterator[Finding]:
    """A member here, and no CA on this laptop: what it shows cannot be known."""
    if host.generation.new_authorities and host.facts.marker == host.cluster.name:
        folder = f"certs/{host.cluster.name}"
        text = (
            f"is a member, but there is no {folder} beside the inventory: put the folder there that it was deployed with; "
            "without a copy of it `certs.restore --from-hosts`"
        )
        yield host.says("certificates", Result.FAIL, text)


def system(host: CheckedHost) -> Iterator[Finding]:
    yield host.says("os", Result.PASS, f"{host.facts.os}, kernel {host.facts.kernel}")
    arch = ARCHES.get(host.facts.machine)
    if arch:
        yield host.says("architecture", Result.PASS, arch)
    else:
        known = ", ".join(ARCHES.values())
        text = f"{host.facts.machine or 'unknown'}: there are etcd releases for {known} only"
        yield host.says("architecture", Result.FAIL, text)


def init(host: CheckedHost) -> Iterator[Finding]:
    facts = host.facts
    if facts.init != "systemd":
        text = f"process 1 is {facts.init or 'unknown'}, not systemd: etcd is run as a systemd service"
        yield host.says("systemd", Result.FAIL, text)
        return
    version = facts.systemd or 0
    if version < OLDEST_SYSTEMD:
        text = f"systemd {version} is too old: {OLDEST_SYSTEMD} (RHEL 8, Debian 10) is the oldest that works"
        yield host.says("systemd", Result.FAIL, text)
        return
    yield host.says("systemd", Result.PASS, f"systemd {version}")


def commands(host: CheckedHost) -> Iterator[Finding]:
    missing = host.facts.missing
    if missing:
        text = f"missing: {', '.join(missing)}; install the packages that have them"
        yield host.says("commands", Result.FAIL, text)
    else:
        yield host.says("commands", Result.PASS, "all there")


def clock(host: CheckedHost) -> Iterator[Finding]:
    """Compare with the other nodes, and with the certificates' dates."""
    now = datetime.fromtimestamp(host.facts.clock, UTC)
    fix = "set it by NTP (chrony, systemd-timesyncd)"
    for kind in (Kind.PEER, Kind.SERVER):
        leaf = host.generation.leaf(host.node.name, kind)
        if not leaf.not_before <= now < leaf.not_after:
            span = f"{leaf.not_before:%Y-%m-%d %H:%M} to {leaf.not_after:%Y-%m-%d %H:%M}"
            fix = _laptops(host) or fix
            text = f"it is {now:%Y-%m-%d %H:%M:%S} UTC here, the {kind.value} certificate is valid from {span}: {fix}"
            yield host.says("clock", Result.FAIL, text)
            return
    off = abs(host.offset)
    seen = f"{off:.1f} s {'ahead of' if host.offset > 0 else 'behind'} the median of the nodes"
    if off > SKEW_WARN + host.facts.slack:
        yield host.says("clock", Result.FAIL if off > SKEW_FAIL else Result.WARN, f"{seen}: {fix}")
    else:
        yield host.says("clock", Result.PASS, "with the other nodes" if off < 0.1 else seen)


def _laptops(host: CheckedHost) -> str:
    """Say that the clock by which certificates are dated is the wrong one: the nodes agree with each other."""
    asked = host.facts.asked_at
    alike = len(host.cluster.nodes) > 1 and abs(host.offset) <= SKEW_FAIL
    if not (alike and asked and abs(host.facts.clock - asked) > SKEW_FAIL):
        return ""
    there = datetime.fromtimestamp(asked, UTC)
    return (
        f"it was dated by the clock of the computer you run this on, where it is {there:%Y-%m-%d %H:%M} UTC, and the nodes "
        "agree with each other: set that clock (`sudo timedatectl set-ntp true`)"
    )


def address(host: CheckedHost) -> Iterator[Finding]:
    bind, facts = as_address(host.node.bind), host.facts
    here = [(name, as_address(text.partition("/")[0]), text) for name, text in facts.addresses]
    found = next((name for name, one, _ in here if one == bind), None)
    if bind is not None and bind.is_unspecified:
        yield host.says("address", Result.PASS, f"{bind}: all of the host's addresses")
    elif found:
        on = "" if found == "-" else f" on {found}"
        other = f", dialled as {host.node.advertise}" if host.node.advertise else ""
        yield host.says("address", Result.PASS, f"{bind}{on}{other}")
    else:
        has = ", ".join(f"{name} {text}" for name, one, text in here if one and not one.is_loopback)
        name = host.node.name
        text = f"{host.node.bind} is not on this host, which has {has or 'none'}: mend nodes.{name}.address"
        if not host.node.advertise:
            text += f", or, if {host.node.bind} is translated to it (NAT), say nodes.{name}.advertise"
        yield host.says("address", Result.FAIL, text)


def listeners(host: CheckedHost) -> Iterator[Finding]:
    facts, taken = host.facts, False
    for kind, port in ports(host.cluster).items():
        for found, owner in facts.strangers(port):
            if host.deployed and owner.pid and owner.pid == facts.pid:
                continue  # our unit's own process, whose digest a drop-in has erased
            taken = True
            address = found.local.address
            where = "all addresses" if address.is_unspecified else f"{address}"
            fix = f"stop it, or set another `ports: {{{kind}: …}}`"
            if owner.name.startswith("etcd"):
                fix = f"leave it as it is, and set another `ports: {{{kind}: …}}`"
                if host.deployed and owner.pid:
                    fix += f"; or, was it started by hand in the place of ours? `sudo kill {owner.pid}`, then `start`"
            if owner.name.startswith(LISTENER):
                fix = f"another check or deploy listens so for some seconds: try again; if it stays, {fix}"
            text = f"port {port} ({kind}) is taken by {owner.name} (pid {owner.pid}) on {where}: {fix}"
            yield host.says("ports", Result.FAIL, text)
    if not taken:
        held = [str(port) for port in ports(host.cluster).values() if facts.on(port)]
        free = [str(port) for port in ports(host.cluster).values() if not facts.on(port)]
        said = [f"{', '.join(held)} held by our etcd"] * bool(held) + [f"{', '.join(free)} free"] * bool(free)
        yield host.says("ports", Result.PASS, "; ".join(said))


def service(host: CheckedHost) -> Iterator[Finding]:
    """An etcd.service that runs and is not ours; our own unit file would shadow the packaged one."""
    unit = host.facts.unit
    fragment = unit.get("FragmentPath", "")
    if host.facts.pid and not host.facts.ours and not host.deployed:
        text = f"an etcd that is not ours runs from {fragment}: {STAYS}"
        yield host.says("service", Result.FAIL, text)
    elif UNIT_PATH in host.facts.foreign and not host.deployed:
        text = (
            f"{UNIT_PATH} is not ours and would be overwritten: if nobody needs it, `systemctl disable etcd` "
            f"(`systemctl unmask etcd` if it is masked), then move the file away"
        )
        yield host.says("service", Result.FAIL, text)
    elif fragment and fragment != UNIT_PATH:
        yield host.says(
            "service", Result.WARN, f"{fragment} is there already; ours at {UNIT_PATH} comes before it"
        )
    elif host.deployed and not host.facts.pid:
        yield host.says(
            "service", Result.WARN, "the member here does not run: `start`; `logs` says why it ended"
        )
    else:
        yield host.says("service", Result.PASS, unit.get("ActiveState") or "not installed")


def packages(host: CheckedHost) -> Iterator[Finding]:
    """What lies beneath our etcd; one that runs its package's own is `service`'s business."""
    if not host.facts.pid or host.facts.ours or host.deployed:
        for package in host.facts.packages:
            yield host.says("package", Result.WARN, f"{package} → {package.cure}")


def programs(host: CheckedHost) -> Iterator[Finding]:
    """Programs of somebody else's where our links go; on a host of ours that is only a difference."""
    theirs = [path for path in host.facts.foreign if path != UNIT_PATH]
    if theirs and not host.deployed:
        text = f"{', '.join(theirs)} would become a link of ours: move it away, or choose another `paths.bin`"
        yield host.says("programs", Result.FAIL, text)
    elif theirs:
        yield host.says(
            "programs", Result.WARN, f"{', '.join(theirs)} is no link of ours: deploy makes it one"
        )
    else:
        yield host.says("programs", Result.PASS, f"{host.cluster.paths.bin} holds no others' etcd")


def memory(host: CheckedHost) -> Iterator[Finding]:
    total, free = host.facts.memory.get("MemTotal"), host.facts.memory.get("MemAvailable")
    if total is None or free is None:
        yield host.says("memory", Result.WARN, "cannot be told")
        return
    seen = f"{size(total)}, {size(free)} available"
    quota = int(host.node.settings.get("quota-backend-bytes", "0") or 0)
    if free < MEMORY_FAIL and not host.lives:
        yield host.says("memory", Result.FAIL, f"{seen}: etcd needs {size(MEMORY_FAIL)} to start at all")
    elif total < max(MEMORY_WARN, quota):
        text = f"{seen}: the database should fit in memory, etcd advises 8 GiB and at least {size(max(MEMORY_WARN, quota))}"
        yield host.says("memory", Result.WARN, text)
    else:
        yield host.says("memory", Result.PASS, seen)


def limits(host: CheckedHost) -> Iterator[Finding]:
    """How many files etcd may open. systemd raises its own limit as far as it may, and gives no more than that."""
    wanted = (host.cluster.service.get("LimitNOFILE") or ("",))[-1].rpartition(":")[2]
    files = int(wanted) if wanted.isdigit() else UNLIMITED
    if host.facts.files is not None:
        files = min(files, host.facts.files)
    if files <= NOFILE_FATAL:
        text = f"only {files} open files: etcd does not start with {NOFILE_FATAL} or fewer; raise LimitNOFILE"
        yield host.says("limits", Result.FAIL, text)
    elif files < NOFILE_WARN:
        text = f"only {files} open files, {NOFILE_FATAL} of them etcd's own: each client connection takes one"
        yield host.says("limits", Result.WARN, text)
    else:
        seen = "any number of" if files == UNLIMITED else f"{files}"
        yield host.says("limits", Result.PASS, f"{seen} open files")


def surroundings(host: CheckedHost) -> Iterator[Finding]:
    """What never forbids anything, but explains much later on."""
    facts = host.facts
    if facts.proxies:
        text = f"{', '.join(facts.proxies)} set for all services: the unit unsets them, or peers would be dialled by proxy"
        yield host.says("proxy", Result.PASS, text)
    if facts.enforcing:
        text = "SELinux enforces: should etcd be denied something, `ausearch -m avc -ts recent` tells"
        yield host.says("selinux", Result.PASS, text)
    if facts.firewalls:
        peer, client = host.cluster.ports.peer, host.cluster.ports.client
        text = f"{', '.join(sorted(facts.firewalls))} is active: it must let {client} and {peer} in (see network)"
        yield host.says("firewall", Result.PASS, text)


CHECKS: tuple[Check, ...] = (
    login,
    recorded,
    certificates,
    system,
    init,
    commands,
    clock,
    address,
    listeners,
    service,
    packages,
    programs,
    config,
    data,
    disk,
    mounts,
    sandbox_findings,
    memory,
    limits,
    surroundings,
)
