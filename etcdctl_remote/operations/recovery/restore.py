"""A whole cluster from one snapshot, onto the same hosts or blank ones.

Dangers, and what is done about them:

- A snapshot that cannot be restored is found out when nothing is left: so it is restored once, and then on every host beside
  its data, before anybody stops. What is left to do while the cluster is down is to rename.
- A member that was left over joins, and two histories mix: the cluster gets a new id from a new random token, and nobody
  of the old one is taken in.
- Revisions that go back: whoever watches would miss changes for ever. They are raised above any that was seen, and what was
  before is marked as compacted, so that all lists are made anew.
- It was made by somebody else: where nothing proves who made a backup, plan and question say so. The certificates beside
  such a one may be of anybody's CA: before they are put in place it takes the cluster's name.
- It was a mistake: what was there before is kept, and `restore --undo` puts it back. A run that was cut off is gone
  on with by the next one, which keeps the same.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

from ...backups.drill import Compacted, Restored, held
from ...backups.manifest import Content
from ...desired.host.hostspec import Membership, host_spec
from ...desired.host.identity import Marker, cluster_id, member_id
from ...desired.host.spec import HostSpec
from ...desired.inventory.model import ClusterSpec, NodeSpec, Version
from ...errors import Failed, Problem, Refused, Unreachable, UsageError
from ...observed.data_loss import INSTEAD
from ...observed.state import ClusterState, Data, HostState, quorum
from ...pki.generation import Generation, refuse_other_nodes
from ...pki.keyring import Keyring
from ...pki.store import Store
from ...plan import gates
from ...plan.permit import over
from ...plan.step import Gate, Plan, Stage, Step
from ...plan.steps.node import CreateUser, InstallRelease, InstallUnit
from ...plan.steps.restore import Places, PrepareData, SwapData
from ...remote.host import Host
from ..backups.drill import told
from ..backups.fetch import Source
from ..certificates import backup
from ..consent import Consent
from ..rollout.apply import archives
from ..rollout.check_settings import rehearsing
from ..rollout.data_checks import LARGEST
from ..rollout.desired_state import Wish
from ..rollout.plan_notes import with_unsigned
from ..rollout.planner import installing
from ..rollout.restart_member import all_stopping, in_turn
from ..rollout.restore_state import Past, ending, last, mixed, noting, stamp_of
from ..rollout.safety_checks import refuse_unrestorable
from ..session import Session, resolved
from .before import clearing_up, outlived, seen
from .other_members import noted, refuse_outsiders
from .revisions import behind, raised, raising, unbelieved
from .trial_restore import UNTRIED, tried

NEW_CA = (
    "there are no certificates of {0} here, nor beside this backup: a new CA is made, and every client has to get another "
    "certificate. An older backup may have them (*.pki.age): then say no, and `certs.restore --from FILE` first"
)
UNPROVEN = "nothing proves who made {0} ({1})"
DEADLINE = 300.0
"""Seconds for all members to serve: large databases take their time to load."""


@dataclass(frozen=True)
class Fresh:
    """The cluster that comes: a token of its own, and the ids that etcd makes of it and the peer URLs."""

    cluster: ClusterSpec
    token: str
    task: str = "restore"
    """What makes it."""

    def member(self, node: NodeSpec) -> int:
        """Return the id a node's member will have."""
        return member_id([self.cluster.peer_url(node)], self.token)

    @property
    def id(self) -> int:
        """The id of the cluster."""
        return cluster_id([self.member(node) for node in self.cluster.nodes])

    def marker(self, node: NodeSpec) -> bytes:
        """Say whose member a host is from then on."""
        return Marker(self.cluster.name, f"{self.id:x}", f"{self.member(node):x}", node.name).encode()


def restore(session: Session, consent: Consent, source: Source, *, foreign: bool = False) -> Plan:
    """Check everything and restore it once, prepare all hosts, then stop, swap, start, and compare.

    A file that is another cluster's by the members that it lists is taken only where that is wanted: `foreign`.
    """
    if not foreign:
        refuse_strangers(resolved(session.cluster), source)
    want = Wish(resolved(session.cluster), session.prepare(moving=True), {})
    now = outlived(session, seen(session, want))
    refuse_unrestorable(want, now)
    refuse_outsiders(session, want.cluster, now)
    want = replace(want, archives=archives(session, want.cluster.version, now, consent.dry_run))
    restored = tried(session, now, want, source, dry_run=consent.dry_run)
    fresh, at = Fresh(want.cluster, secrets.token_hex(16)), datetime.now(UTC)
    todo = plan(want, now, source, fresh, restored, at)
    if want.generation.new_authorities:
        todo = replace(todo, notes=(*todo.notes, NEW_CA.format(want.cluster.name)))
    todo = with_unsigned(replace(todo, notes=(*todo.notes, *_elsewhere(session.held(), want.cluster))), want)
    cost = _cost(want.cluster, source)
    if consent.dry_run or not consent.confirmed(todo, consent.confirm, want.cluster.name, cost):
        return todo
    want = replace(want, generation=session.issued(want.generation))
    preparing, keeping, *others = plan(want, now, source, fresh, restored, at).stages
    with clearing_up(session, want.cluster):
        session.execute(replace(todo, stages=(preparing, keeping)))
    with going_back(want.cluster):
        after = session.execute(replace(todo, stages=tuple(others)))
        words = raising(want.cluster, now, _revision(source, restored), at)
        prove(session, after or session.observe(), _known(source, restored), words)
    tell_behind(session)
    return todo


def bring_certificates(
    cluster: ClusterSpec, source: Source, keys: Keyring, now: datetime, consent: Consent
) -> str:
    """Put the certificates in place that lie beside a backup, where this laptop has none; say what was done.

    Whoever made them has the keys of a CA that the cluster will trust: where nothing proves who that was, it takes the
    cluster's name first. Refused where only another backup has them: a new CA would lock out every application.
    """
    store = Store.beside(cluster)
    if store.load() is not None:
        return ""
    if source.pki is None and source.elsewhere:
        raise Refused(
            f"there are no certificates of {cluster.name} on this computer, nor beside {source.name}; the newest are "
            f"{source.elsewhere.name} in {source.elsewhere.url}, and nothing proves who made those; nothing was changed",
            f"if only you and yours write there, {source.elsewhere.way}, then run this again; or `certs.init` for a new CA: "
            "then every client has to get another certificate",
        )
    if source.pki is None:
        return ""
    if consent.dry_run:
        raise Refused(
            f"there are no certificates of {cluster.name} on this computer: a restore takes those of {source.pki.name} "
            "first, and a dry run writes nothing",
            "run it without --dry-run: it asks before any host is touched",
        )
    if source.doubt:
        unproven = UNPROVEN.format(source.name, source.doubt)
        cost = f"{unproven}, and {store.root} comes from beside it: who made them has the keys of that CA"
        consent.confirmed(Plan(cost), consent.confirm, cluster.name, cost)
    return backup.restore(cluster, store, source.pki, keys, now, moving=True)


def refuse_newer(cluster: ClusterSpec, source: Source) -> None:
    """Refuse what a later line of etcd has saved: an older one may not know what it finds there."""
    saved = Version.leading(source.manifest.version) if source.manifest else cluster.version
    if saved.line != cluster.version.line and saved > cluster.version:
        raise UsageError(
            f"{source.name} was saved by etcd {saved}, and the inventory wants {cluster.version}, which may not know what "
            "it finds there; nothing was changed",
            f'`version: "{saved}"` in the inventory, or an older backup (`backup.list`)',
        )


def refuse_strangers(cluster: ClusterSpec, source: Source) -> None:
    """Refuse a file without a manifest that lists members, and none of this cluster."""
    if only_strangers(cluster, source.members):
        raise Refused(
            f"{source.name} is a backup of another cluster: of the members that it lists the inventory of {cluster.name} "
            "has none, by name or by address; nothing was changed",
            f"use the inventory of that cluster; to make {cluster.name} of it on purpose, or if its nodes have other names "
            "and addresses by now, add `--foreign`",
            source.members,
        )


def only_strangers(cluster: ClusterSpec, members: Mapping[str, str]) -> bool:
    """Whether a snapshot lists members, and the inventory knows none of them by its name or address."""
    names = {node.name for node in cluster.nodes}
    addresses = {urlsplit(cluster.peer_url(node)).hostname for node in cluster.nodes}
    listed = {_host(url) for urls in members.values() for url in urls.split(",")}
    return bool(members) and names.isdisjoint(members) and addresses.isdisjoint(listed)


def _host(url: str) -> str | None:
    """Return whom a URL names; what stands in a snapshot may name nobody."""
    try:
        return urlsplit(url).hostname
    except ValueError:
        return None


@dataclass(frozen=True)
class Way:
    """The stages of a restore, in the order in which they are taken where members serve until then."""

    prepare: Stage
    stop: tuple[Stage, ...]
    """Note what is kept first: an undo goes back no further than that, wherever the run is cut off."""
    change: tuple[Stage, ...]
    """Swap, start, note that it is done."""
    back: str
    """What an undo would put back."""


def way(
    want: Wish, now: ClusterState, snapshot: Path, fresh: Fresh, words: tuple[str, ...], at: datetime
) -> Way:
    """Plan what makes a cluster of a snapshot: beside what is there, then in its place."""
    cluster, stamp = want.cluster, stamp_of(at)
    past = last(cluster, now)
    if past and past.task != fresh.task and now.has_quorum and not mixed(cluster, now):
        past = None  # what a recovery has made serves: that is what an undo puts back
    kept = past.stamp if past and not past.done else stamp
    mine = Past(kept, tuple(node.name for node in cluster.nodes), done=False, task=fresh.task)
    prepare, stop, swap, start = exchange(want, now, snapshot, fresh, words, (kept, f"{stamp}-unused"))
    return Way(
        prepare,
        (noting(cluster, mine, "Note what is kept"), *stop),
        (swap, start, ending(cluster, mine)),
        _back(now, past, fresh.task),
    )


def exchange(
    want: Wish,
    now: ClusterState,
    snapshot: Path,
    fresh: Fresh,
    words: tuple[str, ...],
    stamps: tuple[str, str],
) -> tuple[Stage, tuple[Stage, ...], Stage, Stage]:
    """Plan what has a snapshot take the place of what there is: prepare, stop all, swap, start all.

    `stamps`: of what is kept for an undo, and of what is given up where that lies there already.
    """
    cluster = want.cluster
    names = tuple(node.name for node in cluster.nodes)
    places = Places(cluster.paths.data, cluster.paths.wal or "", cluster.paths.config, *stamps)
    prepare, swap = _on_hosts(want, now, snapshot, fresh, words, places)
    start = in_turn(cluster, names, want.generation)
    up = [name for name, host in now.hosts.items() if host.unit.active not in ("inactive", "failed")]
    return (
        Stage("Restore on all hosts, beside what is there", prepare),
        tuple(all_stopping(cluster, up, now, replaced=True)),
        Stage("Put it in place", swap, gate=gates.nobody_runs(names)),
        Stage(
            "Start all members together",
            start,
            gate=over(start),
            until=_one(fresh, names),
            deadline=DEADLINE,
        ),
    )


def _back(now: ClusterState, past: Past | None, task: str) -> str:
    """Say what is kept, and how one gets it back."""
    if past and not past.done:
        return f"{past} was cut off: `restore --undo` puts back what was there before that, not what was written since"
    left = [name for name, host in now.hosts.items() if host.data is Data.MEMBER]
    aside = "what is there now is moved aside"
    if len(left) >= quorum(len(now.hosts)):
        return f"{aside}, and `restore --undo` puts it back"
    return (
        f"{aside}; `recover` instead keeps what {', '.join(left)} still holds"
        if left and task == "restore"
        else aside
    )


def _on_hosts(
    want: Wish, now: ClusterState, snapshot: Path, fresh: Fresh, words: tuple[str, ...], places: Places
) -> tuple[tuple[Step, ...], tuple[Step, ...]]:
    """Return the steps that prepare every host, and those that put it all in place."""
    prepare: list[Step] = []
    swap: list[Step] = []
    for node in want.cluster.nodes:
        host = now.hosts[node.name]
        steps = installing(want, _spec(want, fresh, node, host), host)
        own = [step for step in steps if isinstance(step, CreateUser | InstallRelease)]
        flags = (*words, *_identity(want.cluster, node, fresh))
        prepare += [
            *own,
            PrepareData(node.name, snapshot, want.cluster.user, places.data, places.wal, flags),
        ]
        if any(isinstance(step, InstallUnit) for step in steps):
            prepare += [replace(step, peers=()) for step in rehearsing(want, now, [node.name])]  # they stop
        swap += [
            SwapData(node.name, places, fresh.marker(node).decode()),
            *(step for step in steps if step not in own),
        ]
    return tuple(prepare), tuple(swap)


def plan(
    want: Wish, now: ClusterState, source: Source, fresh: Fresh, restored: Restored | None, at: datetime
) -> Plan:
    """Prepare beside what serves; then stop all, swap, and start all."""
    words = raising(want.cluster, now, _revision(source, restored), at)
    found = way(want, now, source.path, fresh, words, at)
    stages = (found.prepare, *found.stop, *found.change)
    title = f"restore {want.cluster.name} from {source.name}"
    down = f"every client of {want.cluster.name} waits while it is down: seconds, as all is prepared before; {found.back}"
    notes = _notes(want.cluster, now, source, restored)
    return Plan(title, stages, (down, *noted(want.cluster, now), *unbelieved(now, at), *notes), named=True)


def _identity(cluster: ClusterSpec, node: NodeSpec, fresh: Fresh) -> tuple[str, ...]:
    return (
        f"--name={node.name}",
        f"--initial-cluster={cluster.initial_cluster}",
        f"--initial-cluster-token={fresh.token}",
        f"--initial-advertise-peer-urls={cluster.peer_url(node)}",
    )


def _spec(want: Wish, fresh: Fresh, node: NodeSpec, host: HostState) -> HostSpec:
    membership = Membership(want.generation.token, "existing", identity=fresh.marker(node))
    files = want.generation.node_files(node.name)
    return host_spec(
        want.cluster, node, membership, files, dropins=host.dropins_hash, arch=host.arch, systemd=host.systemd
    )


def _one(fresh: Fresh, names: Sequence[str]) -> Gate:
    """All serve, in the new cluster: one that was left over has its own id."""
    serve = gates.all_serve(names)

    def gate(now: ClusterState) -> str | None:
        if reason := serve(now):
            return reason
        others = [
            f"{name} answers as cluster {id:x}"
            for id, on in now.cluster_ids.items()
            for name in on
            if id != fresh.id
        ]
        return "; ".join(others) or None

    return gate


def _known(source: Source, restored: Restored | None) -> Content | None:
    """Say what a snapshot holds: as it was just seen, or as its manifest has it."""
    return restored.content if restored else source.manifest.content if source.manifest else None


def _revision(source: Source, restored: Restored | None) -> int | None:
    known = _known(source, restored)
    return known.revision if known else None


def _elsewhere(held_: Generation | None, cluster: ClusterSpec) -> Iterator[str]:
    """Say that the cluster moves to hosts of which none was one of it."""
    try:
        if held_:
            refuse_other_nodes(held_, cluster)
    except Refused:
        yield (
            f"none of these hosts was one of {cluster.name} before: see to it that those never start again, or two clusters "
            "serve"
        )


def _cost(cluster: ClusterSpec, source: Source) -> str:
    """Say what agreeing to it takes the cluster's name for."""
    unproven = f"; {UNPROVEN.format(source.name, source.doubt)}" if source.doubt else ""
    return f"{_lost(cluster, source)}{unproven}"


def _lost(cluster: ClusterSpec, source: Source) -> str:
    return f"all that was written after {_when(source)} is lost to {cluster.name}"


def _when(source: Source) -> str:
    return f"{source.manifest.taken_at:%Y-%m-%d %H:%M} UTC" if source.manifest else f"{source.name} was saved"


def _notes(
    cluster: ClusterSpec,
    now: ClusterState,
    source: Source,
    restored: Restored | None,
) -> Iterator[str]:
    yield _lost(cluster, source)
    if source.doubt:
        unproven = UNPROVEN.format(source.name, source.doubt)
        yield f"{unproven}: anybody who may write where it lies can have made it"
    yield from source.passed
    yield from _whose(cluster, source)
    own = source.manifest and source.manifest.cluster == cluster.name
    saved_by = source.manifest.cluster_id if source.manifest and own else None
    if saved_by and now.cluster_ids and saved_by not in now.cluster_ids:
        (serves, *_) = now.cluster_ids
        yield (
            f"{source.name} is of cluster {saved_by:x}, and {serves:x} serves now: it was saved before a restore, or "
            "before one was undone"
        )
    if restored:
        yield f"{source.name} was restored once: {told(restored.content)}"
        yield from (f"an alarm comes along: {alarm}; `alarms.resolve`" for alarm in restored.alarms)
        if restored.auth:
            yield "etcd's auth comes along, switched on: with the users and passwords of that time"
    else:
        yield UNTRIED.format(source.name)
    yield from behind(cluster)


def _whose(cluster: ClusterSpec, source: Source) -> Iterator[str]:
    """Say whose backup it is where it is another cluster's, or where nobody says."""
    if source.manifest:
        if source.manifest.cluster != cluster.name:
            yield f"{source.name} is a backup of another cluster, {source.manifest.cluster}: {cluster.name} gets its data"
        return
    yield f"no manifest lies beside {source.name}: whose it is, and when it was saved, nobody says"
    if source.raw:
        yield (
            f"{source.name} is a member's database file, no snapshot: what was written last may lie in its log alone, "
            "and nothing but its own pages tells whether it is whole"
        )
    listed = ", ".join(f"{name} at {urls}" for name, urls in source.members.items())
    yield f"{source.name} lists {listed or 'nobody'} as members"
    if only_strangers(cluster, source.members):
        yield f"none of them is in the inventory: it is a backup of another cluster, and {cluster.name} gets its data"


def prove(session: Session, now: ClusterState, known: Content | None, words: tuple[str, ...]) -> None:
    """Compare what all members hold with each other, and with what the snapshot was seen to hold."""
    jump = next((int(word.partition("=")[2]) for word in words if word.startswith("--bump-revision=")), 0)
    serving = {name: host for name, host in now.hosts.items() if host.told and host.endpoint}
    if not serving:
        session.ways.tell("etcd's auth denies us what the members hold: it was not compared")
        return
    newest = min(host.endpoint.revision for host in serving.values() if host.endpoint)
    revision = raised(known.revision, jump) if known else newest
    small = max(host.endpoint.db_size for host in serving.values() if host.endpoint) <= LARGEST

    def ask(host: Host) -> Content:
        told_ = serving[host.name].told
        return held(host, told_.argv if told_ else (), revision, hashed=small)

    try:  # one after the other: a member takes no write while it hashes
        found = {name: ask(session.fleet.hosts[name]) for name in serving}
    except Compacted:
        session.ways.tell(f"revision {revision} is compacted by now: what the members hold was not compared")
        return
    if len(set(found.values())) > 1 or (known and any(one.keys != known.keys for one in found.values())):
        raise Failed(
            f"the members are up, and do not hold {f'the {told(known)} of the backup' if known else 'the same'}",
            "`restore` again, or another backup (`backup.list`)",
            {name: told(content) for name, content in found.items()},
        )
    why = "; revisions went on, so that whoever watches notices" if "--mark-compacted" in words else ""
    session.ways.tell(f"every member holds {told(next(iter(found.values())))}{why}")


def tell_behind(session: Session) -> None:
    """Say at the end whom to restart, where anybody has to be."""
    for line in behind(session.cluster):
        session.ways.tell(line)


@contextmanager
def going_back(cluster: ClusterSpec) -> Iterator[None]:
    """Have whatever goes wrong, or Ctrl-C, say how one goes on, and how one goes back."""
    way = (
        "run the same again: it goes on from here; or "
        f"`restore --undo --confirm {cluster.name}` puts back what was there before"
    )
    try:
        yield
    except Problem as problem:
        problem.hint = f"{problem.hint}; {way}" if problem.hint else way
        raise
    except KeyboardInterrupt as pressed:
        raise KeyboardInterrupt(way) from pressed


@contextmanager
def for_good(task: str) -> Iterator[None]:
    """Have a host that cannot be reached say what to do where it never comes back."""
    try:
        yield
    except Unreachable as problem:
        way = f"if a host is lost for good, {INSTEAD}, and `{task}` again"
        if task not in ("recover", "readdress"):
            way = f"{way}; `start` brings up what the others have in place"
        if problem.hint:
            way = f"{problem.hint}; {way}" if task == "readdress" else f"{way}; if not: {problem.hint}"
        problem.hint = way
        raise
