"""Refuse attached members that cannot safely stop, get other data and start again. See `read_surroundings` for `facts`."""

import shlex
from collections.abc import Iterator, Mapping, Sequence

from .... import scripts
from ....engine.installation.discovery.found import FoundEtcd
from ....engine.installation.interface import MemberSettings
from ....errors import NotOurs, Problem, Refused, Unreachable, gather
from ....observed.connectivity.setup import Port, makes_own_certificate
from ....observed.diagnosis.start_obstacles import describe_masked
from ....observed.host.answer import read_encoded_values
from ....observed.state import Data, HostState
from ....remote.host import Command, Host
from ....remote.runners import API_SERVER, KUBEADM_ETCD, StaticPod, Unit
from ....values import untrusted
from .locate import Located
from .next_start import bad_certificates
from .observer import AttachedObserver


def refuse_left_out(problems: Mapping[str, Problem]) -> None:
    """Refuse a rebuild if any host was left out of the session, and add what to do about such a host."""
    if not problems:
        return
    problem = gather(problems, "look for etcd")
    if isinstance(problem, Unreachable):  # the task adds what to do about a lost host
        raise problem
    fix = "if a host is lost for good, delete it from `nodes`: the new cluster is built without it"
    if any(isinstance(cause, NotOurs) and cause.code != "not-a-member" for cause in problems.values()):
        fix = (
            f"if that host's data is wrong, stop its etcd (for kubeadm, move its manifest to "
            f"{KUBEADM_ETCD.stopped_manifest}), move member/ out of its data directory, and run the task again"
        )
    problem.hint = "; ".join(filter(None, (problem.hint, fix)))
    raise problem


def refuse_bad_certificates(observer: AttachedObserver) -> None:
    """Refuse if the members work only over their open connections, and would not connect again after a stop."""
    reasons = {
        name: member.access.why_cannot_connect
        for name, member in observer.connections.members.items()
        if member.access.why_cannot_connect
    }
    for name, files in observer.certificates().items():
        for obstacle in bad_certificates(files.attached_files):
            reasons[name] = obstacle.problem
    if reasons:
        message = "the members would not connect again after a stop"
        raise Refused.unchanged(message, "`certs` says what to do", reasons)


def refuse_ambiguous(members: Sequence[MemberSettings]) -> None:
    """Refuse settings from which no member list can be made."""
    urls = [url for member in members for url in member.peer_urls]
    names = {member.name for member in members}
    has_empty_or_repeated_url = len(set(filter(None, urls))) < len(urls)
    if has_empty_or_repeated_url or len(names) < len(members):
        listed = " ".join(f"{member.name}={','.join(member.peer_urls)}" for member in members)
        message = f"each member needs its own name and peer URL, but they have {listed}"
        hint = "correct name and initial-advertise-peer-urls in the members' settings"
        raise Refused.unchanged(message, hint)


def obstacles_to_new_data(member: Located, host: HostState, facts: Mapping[str, str]) -> Iterator[str]:
    """Say what would keep a member from stopping, or from starting with the restored data."""
    yield from obstacles_to_rejoin(member, host, facts)
    if "wal-dir" in member.etcd.flags:
        yield "it has a wal-dir, which cannot be swapped safely. Keep that setting, and restore by hand: see `help attached`"


def obstacles_to_rejoin(member: Located, host: HostState, facts: Mapping[str, str]) -> Iterator[str]:
    """Say what would keep a member from stopping, or from starting with other data, whether a task or its owner swaps it."""
    etcd = member.etcd
    data = shlex.quote(member.data)
    yield from obstacles_to_restart(member, host, facts)
    yield from _unproven_data(member, host, facts)
    user_is_known = isinstance(etcd.runner, Unit | StaticPod) or etcd.container_user
    if host.data is Data.ABSENT and not user_is_known:
        yield f"{data} does not exist, and only the image knows etcd's user: create that directory for that user"
    if host.data is Data.UNKNOWN:
        yield f"{data} cannot be read: see `sudo ls -lR {data}`"
    for mount in host.unmounted:
        yield f"{mount.path} is not mounted, and may have the data: run `sudo systemctl start {shlex.quote(mount.unit)}`"
    if facts.get("owner") and facts.get("user") not in ("0", facts["owner"]):  # both are user IDs; 0 is root
        user = etcd.user if etcd.mounts is None else untrusted.line(facts.get("user"))
        yield f"etcd's user does not own {data}: run `sudo chown {shlex.quote(user)} {data}`"


def _unproven_data(member: Located, host: HostState, facts: Mapping[str, str]) -> Iterator[str]:
    """Say why a directory may not be the member's own. Every observation has compared the IDs in its log already."""
    if database := untrusted.line(facts.get("other_database", "")):
        source = member.etcd.source_of("data-dir")
        yield f"the running etcd uses {database}, and not the data in {member.data}: correct data-dir in {source}"
    if host.ids_in_log or facts.get("prepared"):  # its WAL proves it, or an earlier restore has checked it
        return
    if member.etcd.former_data:
        yield (
            f"its settings lead to {member.data}, which has no log, but it was attached with {member.etcd.former_data}. "
            "Correct its settings, or `attach.members` in the inventory"
        )
    if member.etcd.data_from_inventory:
        yield (
            f"only the inventory names {member.data}, and no log there proves that it is this member's. Correct "
            f"`attach.members`, or {member.etcd.runner.advise_start(host.node)} so that its directory can be seen"
        )


def obstacles_to_restart(member: Located, host: HostState, facts: Mapping[str, str]) -> Iterator[str]:
    """Say what would keep a member from stopping, or from starting again."""
    etcd = member.etcd
    yield from map(str, host.overrides)
    if host.unit.enabled == "masked":
        yield describe_masked(host)
    elif etcd.differs_from_unit and not etcd.program:  # the unit starts etcd through a script
        yield (
            f"the running etcd and {etcd.runner} differ in {', '.join(etcd.differs_from_unit)}, so its next start is "
            "unknown: have the unit start etcd itself, with the settings that it runs with"
        )
    for path in facts.get("missing", "").splitlines():
        yield f"{untrusted.clean(path)} is missing or empty, and etcd does not start without it: put it back"
    if isinstance(etcd.runner, StaticPod) or facts.get("api_server"):
        if not facts.get("kubelet"):
            yield "kubelet does not run, so no pod would stop: run `sudo systemctl start kubelet`"
        named = {stray.path for stray in etcd.stray_manifests}  # by the overrides
        for stray in sorted(set(facts.get("strays", "").splitlines()) - named):
            file = shlex.quote(untrusted.clean(stray))
            yield f"{file} is a stray manifest, which can bring a stopped pod back: run `sudo mv -b {file} /root/`"


def bound_units(node: str, facts: Mapping[str, str]) -> Iterator[str]:
    """Warn of the units that systemd stops together with the member."""
    if bound := untrusted.line(facts.get("bound", "")):
        yield f"{node}: systemd stops {bound} with etcd, because of `BindsTo=`. Check that it runs afterwards"


def read_surroundings(host: Host, member: Located) -> dict[str, str]:
    """Read the `facts` that `attach/scripts/before_restore.sh` prints.

    `user` and `owner` are the IDs of etcd's user and of the data's owner. `missing` lists needed files, `strays` extra pod
    manifests, and `bound` the units that stop with etcd. `api_server` is the manifest of this member's API server.
    `prepared` is set if restored data waits there, and `other_database` if etcd has a database open outside its `data-dir`.
    """
    etcd = member.etcd
    manifests = (path for pod in (KUBEADM_ETCD, API_SERVER) for path in (pod.manifest, pod.stopped_manifest))
    user = etcd.user if isinstance(etcd.runner, Unit | StaticPod) else etcd.container_user
    port = str(member.endpoint.port)
    values = (member.data, user, etcd.runner.service, port, *manifests, str(etcd.pid), *_needed_files(etcd))
    output = host.run(Command(scripts.load("attach/before_restore"), values, "observe", writes=False)).text
    return {key: value.strip() for key, value in read_encoded_values(output.splitlines()).items()}


def _needed_files(etcd: FoundEtcd) -> list[str]:
    """List the files in volumes that etcd needs to start. Those of a plain unit are checked by a trial of its next start."""
    if isinstance(etcd.runner, Unit):
        return []
    ignored = {side.flag("trusted-ca-file") for side in Port if makes_own_certificate(etcd.flags, side)}
    files = {
        flag: path for flag, path in etcd.flags.items() if flag.endswith("-file") and flag not in ignored
    }
    # A container's file that is in no volume has a path below /proc.
    return [path for path in files.values() if not path.startswith("/proc/")]
