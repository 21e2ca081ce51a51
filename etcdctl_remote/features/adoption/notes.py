"""What the operator should know of an adoption: before it, and the next steps after it. Pure."""

from collections.abc import Iterable, Iterator, Mapping

from ...desired.etcd import versions
from ...desired.inventory.model import ClusterSpec, TlsSpec
from ...desired.layout import Layout
from ...engine.rollout.desired_state import DesiredState
from ...pki.generation import Generation
from ...pki.shared_secrets import USER
from ...values.dangers import Circumstance, Danger
from ...values.groups import grouped
from .read_hosts import RunningMembers
from .running_etcd import RunningEtcd

HOOKS = ("ExecStartPre", "ExecStartPost", "ExecStop", "ExecStopPost")
OPTIONS = {
    "OOMScoreAdjust": ("OOMScoreAdjust", "0"),
    "Nice": ("Nice", "0"),
    "IOSchedulingClass": ("IOSchedulingClass", "best-effort"),
    "Restart": ("Restart", "no"),
    "MemoryMax": ("MemoryMax", "infinity"),
    "CPUQuota": ("CPUQuotaPerSecUSec", "infinity"),
    "CPUAffinity": ("CPUAffinity", "all"),
    "SupplementaryGroups": ("SupplementaryGroups", "none"),
}
"""The options of a unit whose change is reported, each with (its name in `systemctl show`, systemd's default)."""
# The names for the numbers that `systemctl show` prints.
IO_CLASSES = {"0": "best-effort", "1": "realtime", "2": "best-effort", "3": "idle"}


def findings(cluster: ClusterSpec, running: RunningMembers) -> Iterator[str]:
    """Say what our unit does differently from the old installation, and which parts of that installation stay."""
    return _by_hosts(
        {name: (*_findings(etcd), *_unit_changes(cluster, etcd)) for name, etcd in running.items()}
    )


def dangers(running: RunningMembers) -> tuple[Danger, ...]:
    """Warn of a configuration manager, such as Puppet, that may put the old unit back."""
    lines_by_host = {
        name: [
            f"a configuration manager may maintain {etcd.unit} ({', '.join(etcd.config_managers)}). Its next run would "
            "put the old unit back, and could restart all members at once. First take etcd out of its configuration"
        ]
        for name, etcd in running.items()
        if etcd.config_managers
    }
    return tuple(Danger(Circumstance.OTHER_MANAGER, line) for line in _by_hosts(lines_by_host))


def _by_hosts(lines_by_host: Mapping[str, Iterable[str]]) -> Iterator[str]:
    """Yield each sentence once, with its hosts in front: "a, b: sentence"."""
    hosts = grouped((line, name) for name in sorted(lines_by_host) for line in lines_by_host[name])
    return (f"{', '.join(names)}: {line}" for line, names in hosts.items())


def _unit_changes(cluster: ClusterSpec, etcd: RunningEtcd) -> Iterator[str]:
    changes = []
    for option, (property_name, default) in OPTIONS.items():
        old = "".join(etcd.unit_property(property_name)) or default
        new = "".join(cluster.service.get(option, ())) or default
        if option == "IOSchedulingClass":
            old = IO_CLASSES.get(old, old)
        if old != new:
            changes.append(f"{option} from {old} to {new}")
    also = f", and changes {', '.join(changes)}" if changes else ""
    yield f"our unit runs etcd in a sandbox{also}. `service` in the inventory can set other values"


def _findings(etcd: RunningEtcd) -> Iterator[str]:
    if etcd.ignored:
        yield f"etcd {etcd.version} ignores these settings here, so they are left out: {', '.join(etcd.ignored)}"
    if etcd.computes_gomaxprocs:
        yield "GOMAXPROCS is left out: etcd counts the processors by itself"
    if etcd.lacks_etcdutl:
        yield f"there is no etcdutl, so it comes from the release of etcd {etcd.version}. Without internet, set `release`"
    for key in etcd.ca_keys:
        yield (
            f"{key} is probably the key of the CA. It is not taken: it may sign for Kubernetes or PostgreSQL too. To "
            "use it, copy it and the CA's certificate here, and give `--import CERT,KEY`"
        )
    if etcd.auth_is_on:
        yield f"etcd's auth is on: it stays as it is, but gets the user {USER} with the role root, for our tasks"
    if etcd.timers:
        yield f"scheduled jobs of the old installation stay as they are: {', '.join(etcd.timers)}"
    if etcd.flags.get("enable-v2") == "true":
        yield "`enable-v2` stays on, but backups hold no keys of the v2 API"
    if hooks := [name for name in HOOKS if etcd.unit_property(name)]:
        yield f"{etcd.unit} has {' and '.join(hooks)}, which our unit will not run unless you add that under `service`"
    dropins = [
        path
        for value in etcd.unit_property("DropInPaths")
        for path in value.split()
        if "/service.d/" not in path  # those apply to all services, and so to our unit too
    ]
    if dropins:
        yield f"drop-ins no longer apply, except for the etcd settings in them: {', '.join(dropins)}"
    if dependents := etcd.dependents:
        yield f"systemd restarts {', '.join(dependents)} whenever etcd restarts, because of `Requires=` or `BindsTo=`"


def additions(desired: DesiredState) -> Iterator[str]:
    """Say what an adoption creates on this computer and in etcd, and replaces on the hosts."""
    cluster = desired.cluster
    if desired.generation.unsaved_changes:
        new_cas = ", and new CAs for the ports without TLS" if cluster.tls != TlsSpec() else ""
        yield f"certs/{cluster.name} gets the members' certificates{new_cas}; older copies of that folder no longer work"
    if login := desired.generation.login:
        yield f"our tasks get the etcd user {login.user}, with the role root"
    yield f"etcd's programs in {cluster.paths.bin} become links to their copies in {Layout.RELEASES}; the old files are kept"


def next_steps(cluster: ClusterSpec, generation: Generation) -> Iterator[str]:
    """List what can be improved now, each with one command or one line of the inventory."""
    yield "a copy of the certificates, for another computer: run `certs.backup`"
    if cluster.tls.plain_peers:
        yield "TLS between members: set `tls.peers: on`, then run `deploy`"
    if cluster.tls.plain_clients:
        yield "TLS for clients: set `tls.clients: both`, then run `deploy`"
    setting_names = {name for node in cluster.nodes for name in node.settings}
    if pinned := sorted(name for name in setting_names if "-cert-allowed-" in name):
        yield f"our certificates have other names, so first remove {', '.join(pinned)} from `settings`, and run `deploy`"
    if cluster.pki.peer_ca == "same":
        yield "a CA for peers, so that no client can act as a member: set `pki.peer_ca: separate` before the next step"
    lacks_ca_key = any(ca.key_lost for ca in generation.authorities.distinct.values())
    if cluster.pki.peer_ca == "same" or lacks_ca_key:
        yield "CAs of our own, so that certificates can be issued and renewed: run `rotate-certs --ca`"
    if lacks_ca_key:
        yield "or keep the present CA, if you have its key: run `adopt --import CERT,KEY`"
    if cluster.user == "root":
        yield "a user of its own instead of root: set `user: etcd`, then run `deploy`"
    minor = (  # the cluster's own if it is still maintained, or else the oldest that is
        cluster.version.minor_version
        if cluster.version.minor_version in versions.FIRST_SAFE_PATCH
        else min(versions.FIRST_SAFE_PATCH)
    )
    if (newest := versions.newest(minor)) > cluster.version:
        before = "remove `release` from the inventory, then " if cluster.release.from_distribution else ""
        yield f"a newer version: {before}run `upgrade --to {newest}`"
    log = ", or a restore or replacement gives a member a new log" if cluster.paths.wal else ""
    yield (
        f"`adopt --undo` works until settings, TLS, CAs or version change{log}. When you no longer want it: run "
        "`adopt --finish`"
    )
