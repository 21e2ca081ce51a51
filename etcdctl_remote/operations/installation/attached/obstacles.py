"""Refuse attached members that cannot safely be stopped, given other data, and started again."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence

from .... import scripts
from ....errors import NotOurs, Problem, Refused, Unreachable, gather, unchanged
from ....observed.diagnosis.obstacles import describe_masked
from ....observed.host.answer import said_values
from ....observed.state import Data, HostState
from ....remote.host import Command, Host
from ....remote.runners import API_SERVER, KUBEADM_ETCD, StaticPod, Stoppable, Unit, is_ranchers
from ....values import untrusted
from ..discovery.locate import Located
from ..interface import MemberSettings
from .next_start import bad_certificates
from .observer import AttachedObserver

_FOR_CONTAINERS = (
    "on each host, run `etcdutl snapshot restore FILE --data-dir NEW --bump-revision 1000000000 --mark-compacted` with that "
    "member's --name and --initial-advertise-peer-urls, and all members in --initial-cluster. Stop all containers. Move "
    "{data}/member aside, put NEW/member in its place with the same owner, and start all containers"
)
_FOR_RANCHER = (
    "stop {name} on all servers. On one, run `sudo {name} server --cluster-reset --cluster-reset-restore-path=FILE` "
    "(without the last flag it keeps its own data), and start it. On the others, move {folder} aside, and start them"
)


def refuse_left_out(problems: Mapping[str, Problem]) -> None:
    if not problems:
        return
    problem = gather(problems, "look for etcd")
    if isinstance(problem, Unreachable):  # the task adds what to do about a lost host
        raise problem
    fix = "if a host is lost for good, delete it from `nodes`: the new cluster is built without it"
    if any(isinstance(each, NotOurs) for each in problems.values()):
        fix = (
            f"if that host's data is wrong, stop its etcd (for kubeadm, move its manifest to "
            f"{KUBEADM_ETCD.stopped_manifest}), move member/ out of its data directory, and run the task again"
        )
    problem.hint = "; ".join(filter(None, (problem.hint, fix)))
    raise problem


def refuse_bad_certificates(observer: AttachedObserver) -> None:
    """A cluster lives on its open connections, and would not form again after a stop."""
    found = {
        name: member.access.lacking
        for name, member in observer.connections.members.items()
        if member.access.lacking
    }
    for name, seen in observer.certificates().items():
        for obstacle in bad_certificates(seen.owners):
            found[name] = obstacle.seen
    if found:
        raise unchanged(
            Refused("the members would not connect again after a stop", "`certs` says what to do", found)
        )


def refuse_ambiguous(members: Sequence[MemberSettings]) -> None:
    """Refuse settings from which no member list can be made."""
    urls = [url for member in members for url in member.peer_urls]
    names = {member.name for member in members}
    if len(set(filter(None, urls))) < len(urls) or len(names) < len(members):
        listed = " ".join(f"{member.name}={','.join(member.peer_urls)}" for member in members)
        said = f"each member needs its own name and peer URL, but they have {listed}"
        raise unchanged(
            Refused(said, "correct name and initial-advertise-peer-urls in the members' settings")
        )


def refuse_owners_restart(node: str, member: Located) -> None:
    """Refuse a member in a container, k3s or RKE2."""
    runner = member.etcd.runner
    if is_ranchers(runner, member.data) or not isinstance(runner, Stoppable):
        said = f"{node}: etcd runs in {runner}, which only its owner restarts"
        raise unchanged(Refused(said, f"`may --act restart --node {node}` says when that is safe"))


def stoppable(node: str, member: Located) -> Stoppable:
    """Return the runner of a unit or of kubeadm's pod. Refuse any other, with its own way."""
    runner = member.etcd.runner
    if is_ranchers(runner, member.data):
        name = "k3s" if isinstance(runner, Unit) else "rke2"
        way = _FOR_RANCHER.format(name=name, folder=member.data.removesuffix("/etcd"))
    elif isinstance(runner, Stoppable):
        return runner
    else:
        way = _FOR_CONTAINERS.format(data=member.data)
    raise unchanged(Refused(f"{node}: etcd runs in {runner}, which has to be restored by hand", way))


def obstacles(member: Located, host: HostState, facts: Mapping[str, str]) -> Iterator[str]:
    """Say what would keep a member from stopping, or from starting with the restored data."""
    etcd = member.etcd
    data = shlex.quote(member.data)
    yield from obstacles_to_restart(member, host, facts)
    if "wal-dir" in etcd.flags:
        yield "it has a wal-dir, which cannot be swapped safely. Keep that setting, and restore by hand: see `help attached`"
    if host.data is Data.UNKNOWN:
        yield f"{data} cannot be read: see `sudo ls -lR {data}`"
    for mount in host.unmounted:
        yield f"{mount.path} is not mounted, and may have the data: run `sudo systemctl start {shlex.quote(mount.unit)}`"
    if facts.get("owner") and facts.get("user") not in ("0", facts["owner"]):
        yield f"etcd's user does not own {data}: run `sudo chown {shlex.quote(etcd.user)} {data}`"


def obstacles_to_restart(member: Located, host: HostState, facts: Mapping[str, str]) -> Iterator[str]:
    """Say what would keep a member from stopping, or from starting again."""
    etcd = member.etcd
    yield from map(str, host.overrides)
    if host.unit.enabled == "masked":
        yield describe_masked(host)
    elif etcd.undeclared and not etcd.program:
        yield (
            f"the running etcd and {etcd.runner} differ in {', '.join(etcd.undeclared)}, so its next start is unknown: have "
            "the unit start etcd itself, with the settings that it runs with"
        )
    if member.data.startswith("/proc/"):
        yield "its data is in no volume, and would be lost with its pod: run `backup`, then give it a hostPath volume"
    for path in facts.get("missing", "").splitlines():
        yield f"{untrusted.clean(path)} is missing or empty, and etcd does not start without it: put it back"
    if isinstance(etcd.runner, StaticPod) or facts.get("api_server"):
        if not facts.get("kubelet"):
            yield "kubelet does not run, so no pod would stop: run `sudo systemctl start kubelet`"
        for stray in facts.get("strays", "").splitlines():
            file = shlex.quote(untrusted.clean(stray))
            yield f"{file} is a stray manifest, which can bring a stopped pod back: run `sudo mv -b {file} /root/`"


def bound_units(node: str, facts: Mapping[str, str]) -> Iterator[str]:
    """Warn of the units that end with the member."""
    if bound := untrusted.line(facts.get("bound", "")):
        yield f"{node}: systemd stops {bound} with etcd, because of `BindsTo=`. Check that it runs afterwards"


def read_surroundings(host: Host, member: Located) -> dict[str, str]:
    """Read what `scripts/attach/before_restore.sh` prints."""
    unit = member.etcd.runner.name if isinstance(member.etcd.runner, Unit) else ""
    manifests = (path for pod in (KUBEADM_ETCD, API_SERVER) for path in (pod.manifest, pod.stopped_manifest))
    # The files of a unit are checked by the trial of its next start.
    files = () if unit else (path for flag, path in member.etcd.flags.items() if flag.endswith("-file"))
    values = (member.data, member.etcd.user, unit, str(member.endpoint.port), *manifests, *files)
    output = host.run(Command(scripts.load("attach/before_restore"), values, "observe", writes=False)).text
    return {key: value.strip() for key, value in said_values(output.splitlines()).items()}
