"""Judge the facts of one host for a deploy. Pure."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from statistics import median

from ...desired.etcd.release import ARCHES
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...observed.connectivity.sockets import as_address
from ...observed.diagnosis.log_patterns import TRUST_PROGRAMS
from ...observed.host.findings import CheckResult, Grade
from ...observed.host.foreign import LEAVE_UNTOUCHED
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...values.fix import Fix, by_hand, on_host, run, see, steps, when
from ...values.quantities import size
from .checked_host import GIB, MIB, Check, CheckedHost
from .facts import Facts, Process
from .facts_command import ports
from .needrestart import EXEMPT_ETCD
from .storage import access, data, disk, mounts, sandbox_findings

OLDEST_SYSTEMD = 239
"""The oldest supported systemd, as in RHEL 8. It ignores unit options that it does not know: see `preflight.unit`."""
RECORDED = "sudo log"
"""The name of the check whether sudo logs input or output. It blocks only uploads of keys: see `plan.key_uploads`."""
LISTENER = "systemd-socket-"
"""The name of the network probe's listener, cut to fifteen characters as the kernel does."""
SKEW_WARN = 0.5
"""A warning is given if a clock is off the nodes' median by more seconds than this.

etcd warns of a difference above one second, and two nodes may be off in opposite directions.
"""
SKEW_FAIL = 60.0
"""The check fails if a clock is off the nodes' median by more seconds than this.

Certificates are dated back five minutes, so a clock can drift further before they are refused.
"""
MEMORY_FAIL = 128 * MIB
"""The least available memory on a host that has no member yet. An empty etcd takes 30 to 60 MiB."""
MEMORY_WARN = 2 * GIB
NOFILE_FATAL = 150
"""etcd reserves this many descriptors, and exits if the limit is not higher."""
NOFILE_WARN = 4096
UNLIMITED = 1 << 30
"""The number of open files that a limit of `infinity` stands for: the kernel's own ceiling (fs.nr_open)."""


def check_hosts(
    cluster: ClusterSpec, generation: Generation, facts: Mapping[str, Facts]
) -> list[CheckResult]:
    """Run every check on every host we have facts of, in the inventory's order."""
    offsets = {name: host_facts.clock - host_facts.asked_at for name, host_facts in facts.items()}
    median_offset = median(offsets.values()) if offsets else 0.0
    hosts = [
        CheckedHost(cluster, node, facts[node.name], generation, offsets[node.name] - median_offset)
        for node in cluster.nodes
        if node.name in facts
    ]
    return [finding for host in hosts for check in CHECKS for finding in check(host)]


def login(host: CheckedHost) -> Iterator[CheckResult]:
    user = host.node.ssh.user or "the login user"
    yield host.finding("ssh", Grade.PASS, f"logged in to {host.node.host}")
    if host.facts.uid == 0:
        how = "root" if host.node.ssh.user == "root" else f"{user} can become root with sudo"
        yield host.finding("sudo", Grade.PASS, how)
    else:
        fix = "let the login user become root with sudo, or set `ssh: {user: root}`"
        yield host.finding("sudo", Grade.FAIL, f"commands run as uid {host.facts.uid}, not as root", fix)


def sudo_recording(host: CheckedHost) -> Iterator[CheckResult]:
    """Report what sudo would record in its log, where others may read it."""
    if sudo_log := host.facts.recorded:
        grade = Grade.FAIL if sudo_log.records_input else Grade.WARN
        yield host.finding(RECORDED, grade, str(sudo_log), sudo_log.fix)


def certificates(host: CheckedHost) -> Iterator[CheckResult]:
    """Fail if the host is a member but the certificate store is empty: its certificates cannot be checked."""
    if host.generation.new_authorities and host.facts.marker == host.cluster.name:
        text = f"this host is a member, but there is no certs/{host.cluster.name} next to the inventory"
        without_copy = when("if you have no copy", run("certs.restore", from_hosts=True))
        fix = steps("put back the folder that the cluster was deployed with", without_copy)
        yield host.finding("certificates", Grade.FAIL, text, fix)


def system(host: CheckedHost) -> Iterator[CheckResult]:
    yield host.finding("os", Grade.PASS, f"{host.facts.os}, kernel {host.facts.kernel}")
    if arch := ARCHES.get(host.facts.machine):
        yield host.finding("architecture", Grade.PASS, arch)
    else:
        supported = ", ".join(ARCHES.values())
        text = f"{host.facts.machine or 'unknown'} is not supported: etcd has release archives only for {supported}"
        yield host.finding("architecture", Grade.FAIL, text)


def init(host: CheckedHost) -> Iterator[CheckResult]:
    name = host.facts.init or "unknown"
    version = host.facts.systemd or 0
    if name != "systemd":
        text = f"process 1 is {name}, not systemd: etcdctl-remote needs systemd to run etcd"
        yield host.finding("systemd", Grade.FAIL, text)
    elif version < OLDEST_SYSTEMD:
        text = f"systemd {version} is too old: {OLDEST_SYSTEMD} (RHEL 8, Debian 10) or newer is required"
        yield host.finding("systemd", Grade.FAIL, text)
    else:
        yield host.finding("systemd", Grade.PASS, f"systemd {version}")


def commands(host: CheckedHost) -> Iterator[CheckResult]:
    if missing := host.facts.missing_commands:
        fix = "install the packages that provide them"
        yield host.finding("commands", Grade.FAIL, f"missing: {', '.join(missing)}", fix)
    else:
        yield host.finding("commands", Grade.PASS, "all required commands are installed")


def clock(host: CheckedHost) -> Iterator[CheckResult]:
    """Compare the host's clock with those of the other nodes, and with the certificates' dates."""
    now = datetime.fromtimestamp(host.facts.clock, UTC)
    fix = "synchronize the host's clock with NTP (chrony, systemd-timesyncd)"
    for kind in (Kind.PEER, Kind.SERVER):
        leaf = host.generation.leaf(host.node.name, kind)
        if not leaf.not_before <= now < leaf.not_after:
            span = f"{leaf.not_before:%Y-%m-%d %H:%M} to {leaf.not_after:%Y-%m-%d %H:%M}"
            text = f"the host's time is {now:%Y-%m-%d %H:%M:%S} UTC, but the {kind.value} certificate is valid from {span}"
            yield host.finding("clock", Grade.FAIL, text, _laptop_clock_advice(host) or fix)
            return
    distance = abs(host.offset)
    skew = f"{distance:.1f} s {'ahead of' if host.offset > 0 else 'behind'} the median of the nodes"
    if distance > SKEW_WARN + host.facts.clock_uncertainty:
        yield host.finding("clock", Grade.FAIL if distance > SKEW_FAIL else Grade.WARN, skew, fix)
    else:
        yield host.finding("clock", Grade.PASS, "in sync with the other nodes" if distance < 0.1 else skew)


def _laptop_clock_advice(host: CheckedHost) -> str:
    """Blame this computer's clock, which dates the certificates, if the nodes agree with each other but not with it."""
    asked_at = host.facts.asked_at  # this computer's time when the host read its clock; 0 if unknown
    nodes_agree = len(host.cluster.nodes) > 1 and abs(host.offset) <= SKEW_FAIL
    differs_from_laptop = asked_at and abs(host.facts.clock - asked_at) > SKEW_FAIL
    if not (nodes_agree and differs_from_laptop):
        return ""
    laptop_time = datetime.fromtimestamp(asked_at, UTC)
    return (
        f"the certificate was dated by this computer's clock, which shows {laptop_time:%Y-%m-%d %H:%M} UTC. The nodes "
        "agree with each other, so fix this computer's clock (`sudo timedatectl set-ntp true`)"
    )


def address(host: CheckedHost) -> Iterator[CheckResult]:
    bind = as_address(host.node.bind_address)
    facts = host.facts
    interfaces = [(name, as_address(cidr.partition("/")[0]), cidr) for name, cidr in facts.addresses]
    interface = next((name for name, ip, _ in interfaces if ip == bind), None)
    if bind is not None and bind.is_unspecified:
        yield host.finding("address", Grade.PASS, f"{bind}: all of the host's addresses")
    elif interface:
        on_interface = "" if interface == "-" else f" on {interface}"  # "-": the name is unknown
        advertised_as = f", advertised as {host.node.advertise}" if host.node.advertise else ""
        yield host.finding("address", Grade.PASS, f"{bind}{on_interface}{advertised_as}")
    else:
        present = ", ".join(f"{name} {cidr}" for name, ip, cidr in interfaces if ip and not ip.is_loopback)
        key = f"nodes.{host.node.name}"
        text = f"{host.node.bind_address} is not an address of this host, which has {present or 'none'}"
        behind_nat = when(
            f"if {host.node.bind_address} reaches the host through NAT", f"put it in {key}.advertise"
        )
        fix = steps(f"fix {key}.address", "" if host.node.advertise else behind_nat)
        yield host.finding("address", Grade.FAIL, text, fix)


def listeners(host: CheckedHost) -> Iterator[CheckResult]:
    facts = host.facts
    taken = False
    for kind, port in ports(host.cluster).items():
        for socket, owner in facts.other_listeners(port):
            if host.deployed and owner.pid and owner.pid == facts.unit.pid:
                continue  # our own etcd, not recognized because a drop-in has cleared its digest variable
            taken = True
            address = socket.local.address
            where = "all addresses" if address.is_unspecified else f"{address}"
            text = f"port {port} ({kind}) is in use by {owner.name} (pid {owner.pid}) on {where}"
            yield host.finding("ports", Grade.FAIL, text, _port_in_use_advice(host, kind, owner))
    if not taken:
        in_use = [str(port) for port in ports(host.cluster).values() if facts.sockets_on(port)]
        free = [str(port) for port in ports(host.cluster).values() if not facts.sockets_on(port)]
        groups = {"in use by this member": in_use, "free": free}
        parts = [f"{', '.join(numbers)} {state}" for state, numbers in groups.items() if numbers]
        yield host.finding("ports", Grade.PASS, "; ".join(parts))


def _port_in_use_advice(host: CheckedHost, kind: str, owner: Process) -> Fix:
    """Say what to do about another process that listens on etcd's port of this kind."""
    other_port = f"choose another port with `ports: {{{kind}: …}}`"
    fix = by_hand("stop that process").or_else(other_port)
    if owner.name.startswith("etcd"):
        fix = by_hand("leave it running").also(other_port)
        if host.deployed and owner.pid:
            ending = on_host("", f"sudo kill {owner.pid}").then(run("start"))
            fix = steps(fix, when("if it is this cluster's member, started by hand", ending))
    if owner.name.startswith(LISTENER):
        waiting = "another check or deploy holds the port for a few seconds, so try again"
        fix = steps(waiting, when("if it stays in use", fix))
    return fix


def service(host: CheckedHost) -> Iterator[CheckResult]:
    """Find an etcd.service that we did not install. Our unit file would override a packaged one."""
    unit = host.facts.unit
    fragment = unit.fragment  # the unit file that systemd has loaded
    if _runs_foreign_etcd(host):
        text = f"an etcd that etcdctl-remote did not install runs from {fragment}"
        yield host.finding("service", Grade.FAIL, text, LEAVE_UNTOUCHED)
    elif Layout.UNIT in host.facts.foreign and not host.deployed:
        text = f"etcdctl-remote did not install {Layout.UNIT} and would overwrite it"
        disabling = on_host("", "systemctl disable etcd").remark("(`systemctl unmask etcd` if it is masked)")
        fix = when("if it is not needed", disabling.then("move the file aside"))
        yield host.finding("service", Grade.FAIL, text, fix)
    elif fragment and fragment != Layout.UNIT:
        text = f"{fragment} already exists; this cluster's unit at {Layout.UNIT} overrides it"
        yield host.finding("service", Grade.WARN, text)
    elif host.deployed and not unit.running:
        fix = steps(run("start"), see("logs").which("shows why it stopped"))
        yield host.finding("service", Grade.WARN, "the member is not running", fix)
    else:
        yield host.finding("service", Grade.PASS, unit.active if unit.load else "not installed")


def _runs_foreign_etcd(host: CheckedHost) -> bool:
    return host.facts.unit.running and not host.facts.runs_our_etcd and not host.deployed


def packages(host: CheckedHost) -> Iterator[CheckResult]:
    """Warn of packages that would act on our etcd. If a package's own etcd is running, `service` reports it."""
    if not _runs_foreign_etcd(host):
        for package in host.facts.packages:
            yield host.finding("package", Grade.WARN, str(package), package.fix)


def needrestart(host: CheckedHost) -> Iterator[CheckResult]:
    """Warn if a library's update would restart etcd. etcd's own releases use no library, but a distribution's build does."""
    if host.facts.needrestart and (host.cluster.release.from_distribution or host.facts.uses_libraries):
        text = (
            "needrestart restarts this etcd after an update of the C library, without a safety check and perhaps on "
            "all hosts at once"
        )
        fix = steps(on_host("", EXEMPT_ETCD), when("after such updates", run("restart")))
        yield host.finding("needrestart", Grade.WARN, text, fix)


def programs(host: CheckedHost) -> Iterator[CheckResult]:
    """Find other binaries where our links go. On a host that we deployed, this is only a warning."""
    foreign = ", ".join(path for path in host.facts.foreign if path != Layout.UNIT)
    if foreign and not host.deployed:
        fix = "move each file aside, or choose another `paths.bin`"
        yield host.finding("programs", Grade.FAIL, f"deploy would replace {foreign} with its own links", fix)
    elif foreign:
        yield host.finding("programs", Grade.WARN, f"deploy will replace {foreign} with its own links")
    else:
        yield host.finding("programs", Grade.PASS, f"no other etcd binaries in {host.cluster.paths.bin}")


def memory(host: CheckedHost) -> Iterator[CheckResult]:
    total = host.facts.memory.get("MemTotal")
    free = host.facts.memory.get("MemAvailable")
    if total is None or free is None:
        yield host.finding("memory", Grade.WARN, "cannot be determined")
        return
    sizes = f"{size(total)}, {size(free)} available"
    quota = int(host.node.settings.get("quota-backend-bytes", "0") or 0)
    if free < MEMORY_FAIL and not host.has_member:
        yield host.finding("memory", Grade.FAIL, f"{sizes}: etcd needs at least {size(MEMORY_FAIL)} to start")
    elif total < max(MEMORY_WARN, quota):
        text = (
            f"{sizes}: the database should fit in memory. Use at least {size(max(MEMORY_WARN, quota))}; "
            "etcd recommends 8 GiB"
        )
        yield host.finding("memory", Grade.WARN, text)
    else:
        yield host.finding("memory", Grade.PASS, sizes)


def limits(host: CheckedHost) -> Iterator[CheckResult]:
    """Check how many files etcd may open. A service cannot get more than systemd's own limit."""
    settings = host.cluster.service.get("LimitNOFILE")
    last_setting = settings[-1] if settings else ""
    _, _, hard_limit = last_setting.rpartition(":")  # SOFT:HARD, or one value for both
    files = int(hard_limit) if hard_limit.isdigit() else UNLIMITED
    if host.facts.max_open_files is not None:
        files = min(files, host.facts.max_open_files)
    if files <= NOFILE_FATAL:
        text = f"the limit is only {files} open files: etcd does not start with {NOFILE_FATAL} or fewer"
        yield host.finding("limits", Grade.FAIL, text, "raise LimitNOFILE")
    elif files < NOFILE_WARN:
        text = f"the limit is only {files} open files: etcd reserves {NOFILE_FATAL}, and each client connection needs one"
        yield host.finding("limits", Grade.WARN, text)
    else:
        bound = "no limit on" if files == UNLIMITED else f"up to {files}"
        yield host.finding("limits", Grade.PASS, f"{bound} open files")


def surroundings(host: CheckedHost) -> Iterator[CheckResult]:
    """Report facts that never block a deploy, but may explain later problems."""
    facts = host.facts
    if facts.proxies:
        text = f"{', '.join(facts.proxies)} set for all services: etcd's unit unsets them, so peers connect directly"
        yield host.finding("proxy", Grade.PASS, text)
    if facts.fapolicyd:
        text = (
            f"fapolicyd is active, and by default runs only the programs of packages. To trust all programs below "
            f"{Layout.RELEASES} and {Layout.RESTORE_RELEASES}, run {TRUST_PROGRAMS}"
        )
        yield host.finding("fapolicyd", Grade.WARN, text)
    if facts.enforcing:
        text = "SELinux is enforcing: if it denies etcd something, `ausearch -m avc -ts recent` shows it"
        yield host.finding("selinux", Grade.PASS, text)
    if facts.firewalls:
        peer = host.cluster.ports.peer
        client = host.cluster.ports.client
        text = f"{', '.join(sorted(facts.firewalls))} is active: it must allow ports {client} and {peer} (see network)"
        yield host.finding("firewall", Grade.PASS, text)


CHECKS: tuple[Check, ...] = (
    login,
    sudo_recording,
    certificates,
    system,
    init,
    commands,
    clock,
    address,
    listeners,
    service,
    packages,
    needrestart,
    programs,
    data,
    access,
    disk,
    mounts,
    sandbox_findings,
    memory,
    limits,
    surroundings,
)
