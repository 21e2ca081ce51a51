"""Write the inventory of a cluster that stays with the tool that runs it.

Only the named hosts are contacted, and none is changed. The cluster may be in any state: what its members cannot answer
is taken from their settings and their logs. It may even never have formed: then the inventory gets no `cluster_id`.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, cast
from urllib.parse import SplitResult, urlsplit

import yaml

from ...desired.inventory import value_checks
from ...desired.inventory.model import AttachSpec, ClusterSpec, MemberPlace, Version
from ...desired.inventory.other_installation import advise_attaching, advise_replacing
from ...desired.inventory.ssh_target import SshTarget
from ...engine.installation.discovery.config import Flags
from ...engine.session.session import Session
from ...engine.session.user_interface import UserInterface
from ...errors import Problem, Refused
from ...observed.diagnosis.first_identity import started_alone
from ...observed.diagnosis.split import describe_split
from ...observed.rows import outside_code
from ...observed.state import ClusterState
from ...pki.keyring import Passphrase
from ...plan.journal import Journal
from ...plan.journal_entries import Baseline, journal_path
from ...remote.fleet import Fleet
from ...values import untrusted
from ...values.finding import sentences
from ...values.quantities import join_words
from ..adoption.describe import ports_section, tls_section
from ..adoption.inventory_yaml import parse_described, ssh_section
from ..adoption.write_inventory import LookRequest, parse_named_hosts
from ..deploy.init import refuse_existing, with_absolute_paths, write_new
from . import first_start, peer_settings
from .installation.connections import AttachedConnections, AttachedMember
from .installation.first_identity import KeepsFirstIdentity, examine_identity
from .installation.next_start import overrides
from .installation.observer import AttachedObserver
from .installation.session import connect_members, find_members, is_denied
from .installation.version import of_data, of_etcdctl
from .several import refuse_several

HEAD = "# Another tool runs this cluster; tasks read its settings from the hosts each time. See `help attached`.\n"
Members = Mapping[str, AttachedMember]
"""The member on each host, by the `HOST[:PORT]` of its SSH login. Local variables call that key `endpoint`."""


@dataclass(frozen=True)
class MemberChoice:
    """The operator's flags that select the member on each host."""

    endpoint: str | None
    place: MemberPlace


@dataclass(frozen=True)
class AttachResult:
    """The members by SSH host, and the inventory that was written."""

    cluster: ClusterSpec
    members: Members
    state: ClusterState
    notes: tuple[str, ...]


@dataclass(frozen=True)
class _Survey:
    """What the hosts show, by `HOST[:PORT]`."""

    members: Members
    state: ClusterState
    cluster_id: int | None
    version: Version
    password: Passphrase | None
    """Where root's password comes from, if the members ask for it."""


def attach(path: Path, request: LookRequest, choice: MemberChoice, ui: UserInterface) -> AttachResult:
    """Find the members, and write their inventory. An existing file is never overwritten."""
    named = parse_named_hosts("attach", path, request)
    places = dict.fromkeys(request.targets, choice.place) if choice.place != MemberPlace() else {}
    named = replace(named, managed=False, attach=AttachSpec(choice.endpoint, members=places))
    refuse_existing(path)
    fleet, unreachable = Fleet.connect(
        named, read_only=True, require_all=False, password=ui.password, tell=ui.tell
    )
    with closing(fleet):
        survey = _survey(Session(named, fleet, None, ui, unreachable), request, choice.place)
    text = _inventory_text(path, request, choice, survey)
    cluster = parse_described(text, path)
    write_new(path, text)
    if survey.cluster_id is not None:
        _record_revision(cluster, survey.state, ui)
    notes = _notes(cluster, survey.state, _peer_urls(survey.members, survey.state))
    return AttachResult(cluster, survey.members, survey.state, tuple(notes))


def _survey(session: Session, request: LookRequest, place: MemberPlace) -> _Survey:
    named = session.cluster
    session, members = find_members(session, partial(refuse_several, request, named.attach.endpoint))
    session.require_a_host()
    _refuse_other_data(members, place)
    password = (
        request.root_password if is_denied(AttachedConnections(members, root=None), session.fleet) else None
    )
    session = connect_members(
        replace(session, access=replace(session.access, root_password=password)), members
    )
    state = session.observe()
    if alone := _find_first_identities(session, members, state):
        state = session.without(alone).observe()
    never_served = first_start.has_failed(session, members, state)
    cluster_id = None if never_served else _choose_cluster_id(named, members, state)
    version = cast("AttachedObserver", session.observer).version(state)
    return _Survey(members, state, cluster_id, version or _infer_version(session, members), password)


def _inventory_text(path: Path, request: LookRequest, choice: MemberChoice, survey: _Survey) -> str:
    members = survey.members
    nodes = _nodes(request.targets, members, survey.state, formed=survey.cluster_id is not None)
    places = {  # where each member runs, so that tasks find it again
        node: _place(members[host])
        for node, host in zip(nodes, request.targets, strict=True)
        if host in members
    }
    password = survey.password and survey.password.source
    sections = {
        "cluster_id": survey.cluster_id and f"{survey.cluster_id:x}",
        "version": str(survey.version),
        "ssh": ssh_section(with_absolute_paths(request.login, path)),
        "nodes": nodes,
        **_ports(_with_settings(members), _peer_urls(members, survey.state)),
        "attach": _without_empty(endpoint=choice.endpoint, root_password=password, members=places),
    }
    document = {"cluster": request.name, "managed": False, **_without_empty(**sections)}
    return HEAD + yaml.safe_dump(document, sort_keys=False)


def _refuse_other_data(members: Members, place: MemberPlace) -> None:
    """Refuse flags that contradict the host, instead of silently following the host."""
    for host, member in members.items():
        runner = member.etcd.runner
        has_other_runner = place.run_by and not member.etcd.is_run_by(place.run_by)
        if has_other_runner or place.data_dir not in (None, member.data):
            raise Refused(
                f"{host}: etcd runs in {runner} with {member.data}; nothing was written",
                "give only one of --run-by and --data-dir",
            )


def _place(member: AttachedMember) -> dict[str, str]:
    return _without_empty(
        run_by=member.etcd.runner.key, data_dir=member.data if member.etcd.has_volume else ""
    )


def _infer_version(session: Session, members: Members) -> Version:
    """Take the version from a database, or else from the etcdctl that usually comes with etcd."""
    for name, member in members.items():
        if version := of_data(session.fleet.hosts[name], member.data):
            minor = version.minor_version
            session.ui.warn(f"the data tells only that this is etcd {minor}, so the inventory says {version}")
            return version
    for name in members:
        if version := of_etcdctl(session.fleet.hosts[name]):
            session.ui.warn(f"etcd cannot be asked, so the inventory has the version of etcdctl on {name}")
            return version
    obstacles = sentences({name: next(overrides(member.etcd), None) for name, member in members.items()})
    raise Refused(
        "no member answers, and no host tells etcd's version; nothing was written",
        "start one member",
        obstacles,
    )


def _find_first_identities(session: Session, members: Members, state: ClusterState) -> dict[str, Problem]:
    """Find the hosts whose etcd stayed a cluster of one while the others formed the cluster. Their IDs must not count."""
    cluster_ids = {name: host.ids_in_log[0] for name, host in state.hosts.items() if host.ids_in_log}
    formed_ids = {id for name, id in cluster_ids.items() if not started_alone(state.hosts[name])}
    if not formed_ids:
        return {}
    apart = (name for name, id in cluster_ids.items() if id not in formed_ids)
    examined = (examine_identity(session.fleet.hosts[name], members[name]) for name in apart)
    return {identity.node: KeepsFirstIdentity(identity, hint="") for identity in examined if identity}


def _record_revision(cluster: ClusterSpec, state: ClusterState, ui: UserInterface) -> None:
    """Begin the journal with the members' revisions, so that `status` notices if etcd starts again without its data."""
    journal = Journal(journal_path(cluster.source), warn=ui.tell)
    try:
        journal.start("attach", cluster.name, {})
    except Problem as problem:
        ui.warn(problem.message)
        return
    for baseline in {Baseline(answer.cluster_id, answer.revision) for answer in state.endpoints.values()}:
        journal(baseline)
    journal.end(0)


def _without_empty(**values: Any) -> dict[str, Any]:
    return {key: value for key, value in values.items() if value}


def _choose_cluster_id(named: ClusterSpec, members: Members, state: ClusterState) -> int | None:
    """Take the id that most hosts have. `status` then reports a host of another cluster.

    Return None if the members have not formed their cluster: etcd derives the ID from settings that may yet be corrected.
    """
    ids = {
        name: host.cluster_id or (host.marker.cluster_id if host.marker else 0)
        for name, host in state.hosts.items()
    }
    counts = Counter(filter(None, ids.values()))
    # No id means that no cluster has formed, unless only --data-dir says where the data is: that path may be wrong.
    if not counts and not any(member.etcd.data_from_inventory for member in members.values()):
        return None
    if not counts:
        raise Refused(
            "these data directories hold no member, and no etcd that uses them answers; nothing was written",
            "check --host. Leave --data-dir out to search the hosts, or give it the directory that holds member/",
            {name: config.data for name, config in state.installed.items()},
        )
    ((commonest_id, count),) = counts.most_common(1)
    if 2 * count > counts.total():
        return commonest_id
    if peer_settings.are_peers(_settings(members)):  # one cluster that has failed to form
        return None
    hint = "name only the hosts of one cluster"
    if not any(host.shows_keys for host in state.hosts.values()):
        hint += (
            f", or give them all the same initial-cluster and run the task again. {advise_replacing(named)}"
        )
    by_host = {name: f"has a member of the cluster {id:x}" for name, id in ids.items() if id}
    raise Refused("the hosts belong to different clusters; nothing was written", hint, by_host)


def _with_settings(members: Members) -> Members:
    return {host: member for host, member in members.items() if not member.etcd.why_settings_unknown}


def _settings(members: Members) -> list[Flags]:
    return [member.etcd.flags for member in _with_settings(members).values()]


def _peer_urls(members: Members, state: ClusterState) -> dict[str, SplitResult]:
    """Return each member's peer URL by its name. The settings may be stale, so they count only if no member answers."""
    urls = {
        member.name or f"{member.id:x}": urlsplit(untrusted.url(url))
        for member in state.last_members
        for url in member.peer_urls[:1]
    }
    settings = _settings(members)
    if len(urls) > 1:  # a loopback address is left from the time when the member was alone
        on_loopback = (flags for flags in settings if peer_settings.is_local(urls.get(flags["name"])))
        urls |= {flags["name"]: peer_settings.own_url(flags) for flags in on_loopback}
    if not urls:
        shared = peer_settings.shared_names(settings)
        urls = {name: url for flags in settings for name, url in peer_settings.initial_members(flags)}
        urls |= {
            flags["name"]: peer_settings.own_url(flags) for flags in settings if flags["name"] not in shared
        }
    return {name: url for name, url in urls.items() if url.scheme}


def _nodes(
    targets: Mapping[str, SshTarget], members: Members, state: ClusterState, *, formed: bool
) -> dict[str, Any]:
    """Name each host after its member. A host whose member is unknown, or has etcd's default name, keeps its own name."""
    peers = _peer_urls(members, state)
    names = _find_member_names(targets, members, state, peers)
    disputed = set() if formed else peer_settings.disputed_names(_settings(members))
    undisputed = {
        endpoint: peers[name] for endpoint, name in names.items() if name in peers.keys() - disputed
    }
    if not formed:  # a wrong address may be why it has not formed, so drop those that the host lacks
        undisputed = {
            endpoint: url
            for endpoint, url in undisputed.items()
            if endpoint not in members or not members[endpoint].etcd.addresses.doubtful({url.hostname or ""})
        }
    addresses = _addresses(targets, members, undisputed)
    nodes: dict[str, Any] = {}
    for endpoint, target in targets.items():
        name = names[endpoint]
        address = addresses[endpoint]
        if not value_checks.NAME.fullmatch(name) or name in (*nodes, "default"):
            name = endpoint.replace(":", "-").replace("[", "").replace("]", "")
        ssh_keys = target.node_keys(address)
        nodes[name] = {"address": address, **ssh_keys} if ssh_keys else address
    return nodes


def _addresses(
    targets: Mapping[str, SshTarget], members: Members, urls: Mapping[str, SplitResult]
) -> dict[str, str]:
    """Take each host's address from its peer URL, unless it has none or shares it with another host."""
    claims = Counter(url.hostname for url in urls.values())
    targets_per_host = Counter(target.host for target in targets.values())
    addresses = {}
    for endpoint, target in targets.items():
        address = urls[endpoint].hostname if endpoint in urls else None
        if address is None or claims[address] > 1:
            # Several targets at one SSH host are forwarded ports, so that host is not the member's address.
            is_forwarded = targets_per_host[target.host] > 1 and endpoint in members
            address = peer_settings.own_url(members[endpoint].etcd.flags).hostname if is_forwarded else None
        if address == "localhost" and len(targets) == 1:
            address = "127.0.0.1"
        # localhost is etcd's default. Among several hosts it only means that the member's settings are unknown.
        addresses[endpoint] = address if address and address != "localhost" else target.host
    return addresses


def _find_member_names(
    targets: Mapping[str, SshTarget], members: Members, state: ClusterState, peers: Mapping[str, SplitResult]
) -> dict[str, str]:
    """Name each host's member. A host that was not read is matched by its address or name, unless other targets share it."""
    listed = {state.node_of(member): member.name for member in state.last_members}
    targets_per_host = Counter(target.host for target in targets.values())
    shared = peer_settings.shared_names(_settings(members))
    names = {}
    for endpoint, target in targets.items():
        if endpoint in members:
            flags = members[endpoint].etcd.flags
            by_settings = (
                peer_settings.name_by_url(flags, peers) if flags["name"] in shared else flags["name"]
            )
            names[endpoint] = listed.get(endpoint) or by_settings
        elif targets_per_host[target.host] == 1:
            matching = (name for name, url in peers.items() if target.host in (name, url.hostname))
            names[endpoint] = next(matching, "")
        else:
            raise Refused(
                f"{endpoint} was not read, and its address does not tell which member it has; nothing was written",
                "run the task again without that host, then add it under `nodes`",
                {endpoint: state.why_unseen(endpoint)},
            )
    uses = Counter(names.values())
    ambiguous = [endpoint for endpoint, name in names.items() if uses[name] > 1 and endpoint not in listed]
    return names | dict.fromkeys(ambiguous, "")


def _ports(members: Members, peers: Mapping[str, SplitResult]) -> dict[str, Any]:
    """Return the sections `ports` and `tls`, without our defaults."""
    if not members:
        return {}
    client = next(iter(members.values())).endpoint
    urls = list(peers.values()) or [peer_settings.own_url(flags) for flags in _settings(members)]
    kinds = Counter((url.scheme, url.port) for url in urls)
    peer = max(urls, key=lambda url: kinds[url.scheme, url.port])  # the commonest scheme and port
    return {"ports": ports_section(client, peer), "tls": tls_section(client, peer)}


def _has_never_formed(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether this looks like a first installation that has failed: a member has never started, and none shows keys."""
    unformed = cluster.cluster_id is None or not all(member.started for member in state.last_members)
    return unformed and not any(host.shows_keys for host in state.hosts.values())


def _notes(cluster: ClusterSpec, state: ClusterState, peers: Mapping[str, SplitResult]) -> Iterator[str]:
    if cluster.cluster_id is None:
        yield (
            "the members have no data of a common cluster, so the inventory has no `cluster_id`. The first task that "
            "changes the working cluster adds it"
        )
    if _has_never_formed(cluster, state):
        yield f"to mend this etcd, {advise_attaching(cluster)}. {advise_replacing(cluster)}"
    for host, why in state.unreachable.items():
        if outside_code(state, host):
            yield f"{host} is outside the cluster: {why}. `status` says what to do"
            continue
        not_read = f"{host} is in the inventory, but was not read: {why}"
        yield "; ".join(filter(None, (not_read, state.hints[host].advice if host in state.hints else "")))
    unasked = {name: host.endpoint_error for name, host in state.hosts.items() if host.may_be_serving}
    # In a split, the members did answer: we have dropped their answers, and marked them as not asked.
    if not describe_split(state):
        for why in dict.fromkeys(unasked.values()):
            yield f"{join_words(name for name in unasked if unasked[name] == why)} could not be asked: {why}"
    accounted_for = {word for node in cluster.nodes for word in (node.name, node.advertised)}
    for host, config in state.installed.items():
        if config.fellow_members:
            accounted_for.update(config.fellow_members)
            yield f"{host} also has {' and '.join(config.fellow_members)}, so tasks only look at this cluster and back it up"
    for name, url in peers.items():
        if name != "default" and accounted_for.isdisjoint((name, url.hostname)):
            yield f"the member {name} at {url.hostname} is on none of these hosts: add it under `nodes`"
