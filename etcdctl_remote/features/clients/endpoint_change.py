"""Keep the clients connected when a member's endpoint goes away: its port or address changes, or it is removed.

Dangers, and what is done about them:

- A client's files may list no endpoint that stays. It gets new files, and is reloaded, before its last one goes.
- Patroni does not read `hosts` on a reload. It asks a member for the member list: after a failure, and every 10 * `ttl`
  seconds. So an endpoint stays until Patroni is sure to know another one, or no client is connected to it.
- Nothing updates an application outside the inventory. One that is connected to no staying endpoint is a danger.
- All endpoints may go at once, or change their scheme. That is a danger of the plan, with the commands that help.

A member that listens on both endpoints would be faster than that wait, but costs one more restart, and cannot help when
a member is removed.
"""

import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from ...engine.change import Part
from ...engine.rollout.stability import observe_stable
from ...engine.session.progress import single_stage
from ...engine.session.session import ConfirmedSession, Session
from ...engine.session.task_policy import ClientUpdate
from ...errors import Failed, Refused
from ...observed.clients.connections import read_client_addresses
from ...observed.state import ClusterState, Data
from ...plan.events import Waiting
from ...plan.permit import intents_of
from ...plan.step import Note, Plan, Stage
from ...plan.steps.membership import MoveMember, PromoteMember, RemoveMember
from ...plan.steps.node import InstallUnit, RestartEtcd, StartEtcd
from ...plan.steps.restore import SwapData
from ...values.dangers import Circumstance, Danger
from ..patroni import patroni

if TYPE_CHECKING:
    from .state import Place

SAME_START_SECONDS = 2.0
"""Two members that start within this time count as started together."""
UNUSED_AFTER_SECONDS = 5.0
"""After so many seconds without a connection, no Patroni uses a member: Patroni always has a watch open."""
_NONE_STAYS = (
    "clients may know none of the new endpoints. Patroni, if you use it, loses etcd until it is restarted"
)
RESTART = (
    "Run `patronictl pause --wait` first, if Patroni still reaches etcd. After this task, once Patroni's configuration "
    "has the new endpoints, run `sudo systemctl restart patroni` on each of its hosts. When `patronictl list` shows "
    "the leader, run `patronictl resume`"
)


@dataclass(eq=False)
class EndpointChange(Part):
    """The endpoints that one task takes away."""

    session: Session
    update: ClientUpdate
    """What the clients get before their last endpoint goes."""
    losing_endpoint: set[str] = field(default_factory=set)
    """The members whose endpoint will go away, and whose clients have not been prepared for that yet."""
    removed: set[str] = field(default_factory=set)
    """Those of them that leave the cluster. A new unit, as with another member list, does not move their endpoint."""

    def forecast(self, plan: Plan) -> Plan:
        """Find the members whose endpoints the plan takes away, and say what that means for the clients."""
        session = self.session
        before = _endpoints(session)
        after = _planned_endpoints(session, plan)
        if any(isinstance(step, SwapData) for step in plan.steps):
            return Plan("").with_dangers(_rebuild_dangers(session, before, after))
        changed = {name for name in before.keys() & after.keys() if before[name] != after[name]}
        if not changed:
            return Plan("")
        self.removed = {name for name in changed if not after[name]}
        has_new_voter = any(isinstance(step, PromoteMember) for step in plan.steps)
        moved = {
            name: after[name] for name in changed if _host_ports([before[name]]) != _host_ports([after[name]])
        }
        can_go_one_at_a_time = len(patroni.serving_members(session)) > 1 or has_new_voter
        if can_go_one_at_a_time:
            self.losing_endpoint = set(moved)
        for_clients = Plan("").with_dangers(_reload_dangers(session, {**before, **after}.values()))
        if moved:
            from . import connected

            for_clients = for_clients.with_dangers(connected.lockouts(session, moved))
        if self.losing_endpoint and session.cluster.clients:
            note = Note.fact("a client is also updated and reloaded before its last endpoint goes")
            for_clients = for_clients.with_notes([note])
        return for_clients.then(self._for_patroni(before, {name: after[name] for name in changed}))

    def _for_patroni(self, before: Mapping[str, str], changed: Mapping[str, str]) -> Plan:
        """Return the note or danger for Patroni. `changed` has the new URL of each member whose URL changes."""
        session = self.session
        seconds = _refresh_seconds(session)  # 0 if no Patroni runs
        scheme_changes = any(
            url and urlsplit(url).scheme != urlsplit(before[name]).scheme for name, url in changed.items()
        )
        if scheme_changes:
            scheme = urlsplit(max(changed.values())).scheme  # `max` skips the empty URL of a removed member
            why = f"Patroni loses etcd and demotes its primary, unless it was started with its settings for {scheme}"
        elif self.losing_endpoint or before.keys() - changed.keys():  # they go one at a time, or some stay
            wait = (
                f"before an endpoint goes, the task waits up to {seconds} s, until Patroni knows another one"
            )
            return Plan("", notes=(Note.fact(wait),) if seconds else ())
        else:
            why = _NONE_STAYS
        danger = Danger(Circumstance.LOCKS_OUT, f"{why}. {RESTART}")
        if seconds or any(client.kind == "patroni" for client in session.cluster.clients):
            return Plan("").with_dangers([danger])
        if patroni.serving_members(session):  # etcd serves, and has no keys of a running Patroni
            return Plan("")
        return Plan("", notes=(Note.loss(danger),))  # etcd is down: a Patroni may exist unseen

    def before_stage(self, session: ConfirmedSession, stage: Stage) -> None:
        """Prepare the clients for the loss of a member's endpoint, if this stage is the first that touches the member."""
        touched = {step.host for step in stage.steps if isinstance(step, InstallUnit)} - self.removed
        touched |= {intent.target for intent in intents_of(stage.steps)}
        for name in sorted(self.losing_endpoint & touched):
            self.losing_endpoint.remove(name)
            state = observe_stable(self.session)
            if name in state.serving and len(state.serving) > 1:
                _deliver_first(session, self.update, state, name)
                _await_patroni(self.session, state, name)


def refuse_pending(session: Session) -> None:
    """Refuse changed endpoints in a task that applies the inventory, but does not prepare the clients for them."""
    cluster = session.cluster
    changed = any(url != cluster.client_url(cluster.node(name)) for name, url in _endpoints(session).items())
    if changed and (cluster.clients or _refresh_seconds(session)):
        text = "the inventory has new client endpoints, and this task would lock out the clients"
        raise Refused.unchanged(text, "run `deploy`, which takes them along; then run the task again")


def _endpoints(session: Session) -> dict[str, str]:
    """Return the client URL of each member as last seen; for one that is down, by its unit."""
    urls = {}
    for name, host in session.contact.last_seen.items():
        if host.installed and host.data is Data.MEMBER:
            cluster = session.observer.running(name)
            bound = urlsplit(host.installed.endpoint).hostname
            urls[name] = cluster.client_url(replace(cluster.node(name), address=bound))
    return urls


def _planned_endpoints(session: Session, plan: Plan) -> dict[str, str]:
    """Return the client URL of each member that the plan starts anew; empty for one that it removes."""
    cluster = session.cluster
    urls = {}
    for step in plan.steps:
        match step:
            case RemoveMember(target=name):
                urls[name] = ""
            case MoveMember(target=name, peer_url=url):  # the inventory may not have that address yet
                urls[name] = cluster.client_url(replace(cluster.node(name), advertise=urlsplit(url).hostname))
            case RestartEtcd(host=name) | StartEtcd(host=name) | SwapData(host=name):
                urls[name] = urls.get(name) or cluster.client_url(cluster.node(name))
    return urls


def _host_ports(urls: Iterable[str]) -> set[str]:
    return {url.lower().partition("://")[2] for url in urls}


def _stranded_places(session: Session, staying: Iterable[str]) -> list[Place]:
    """List the places whose files have none of these endpoints, or that have not been reloaded with their files."""
    staying_endpoints = _host_ports(staying)
    if not session.cluster.clients:
        return []
    from .deployed import read_deployed
    from .state import observe_directories

    places, _ = observe_directories(replace(session, cluster=read_deployed(session, {}).cluster))
    stranded = []
    for place, delivered in places.items():
        if not delivered.current:  # it has no files yet
            continue
        awaits_reload = delivered.loaded != delivered.current
        if awaits_reload or staying_endpoints.isdisjoint(_host_ports(delivered.endpoints)):
            stranded.append(place)
    return stranded


def _reload_dangers(session: Session, staying: Iterable[str]) -> Iterator[Danger]:
    """Warn of each client that knows no staying endpoint and has no `reload`.

    Prometheus needs no reload because it watches its files, and Patroni because it reads the member list.
    """
    stranded = {place.client for place in _stranded_places(session, staying)}
    for client in session.cluster.clients:
        if client.name in stranded and not client.reload and client.kind not in ("patroni", "prometheus"):
            text = "knows no endpoint that stays, and has no `reload`: it is locked out until it reads its new files"
            yield Danger(Circumstance.LOCKS_OUT, f"{client.name} {text}")


def _rebuild_dangers(
    session: Session, before: Mapping[str, str], after: Mapping[str, str]
) -> Iterator[Danger]:
    """Warn if a rebuild keeps no endpoint that the clients know.

    If the hosts are blank, `before` is empty. The old addresses are then taken from the nodes' certificates in the store.
    """
    if before:
        any_stays = bool({*before.values()} & {*after.values()})
    else:
        any_stays = bool(_certified_names(session) & {urlsplit(url).hostname for url in after.values()})
    if not any_stays or _stranded_places(session, after.values()):
        yield Danger(Circumstance.LOCKS_OUT, f"{_NONE_STAYS}. {RESTART}")


def _certified_names(session: Session) -> set[str]:
    """Return the names and addresses in the nodes' certificates; after `destroy`, in the last ones."""
    generation = session.certs.readable()
    if generation is None:
        return set()
    if not generation.leaves:
        generation = session.certs.store().before_destroy(generation, cluster_id=0)
    return {name for leaf in generation.leaves.values() for name in leaf.names}


def depending_on(session: Session, state: ClusterState, name: str) -> list[Place]:
    """List the places that may know no endpoint but that of the member `name`."""
    other_urls = [
        url for other, url in _endpoints(session).items() if other != name and other in state.serving
    ]
    return _stranded_places(session, other_urls)


def _deliver_first(session: ConfirmedSession, update: ClientUpdate, state: ClusterState, name: str) -> None:
    """If some client depends on the member `name`, give the clients new files now."""
    if not (stranded := depending_on(session, state, name)):
        return
    from .deliver import STEPS, deliver

    behind = deliver(session.allowing(*STEPS), update).behind
    if failed := {str(place): behind[place] for place in stranded if place in behind}:
        raise Failed(
            f"{name} keeps its endpoint, because it may be the last that some clients know; the cluster keeps working",
            "fix that, then run the task again: it continues from here",
            failed,
            rerun=True,
        )


def _refresh_seconds(session: Session) -> int:
    """Return the seconds within which each Patroni reads the member list again; 0 if none runs."""
    running = [scope for scope in patroni.read_scopes(session).values() if scope.members]
    return max((10 * scope.seconds("ttl") + 2 * scope.seconds("loop_wait") for scope in running), default=0)


def seconds_until_others_known(age: float, other_ages: Collection[float], refresh: int) -> float:
    """Return the seconds for which a Patroni that uses one member may still know no other member.

    `age` and `other_ages` are the seconds for which that member and the others have run. Patroni has read the member
    list since its member started, so it knows every member that has run at least as long.
    """
    oldest_other = max(other_ages)
    return 0 if oldest_other + SAME_START_SECONDS >= age else max(0, refresh - oldest_other)


def _await_patroni(session: Session, state: ClusterState, name: str) -> None:
    """Wait until Patroni is sure to know another member than `name`, or until no client is connected to that member."""
    unit = state.hosts[name].unit
    port = session.observer.running(name).ports.client
    other_ages = [state.hosts[other].unit.age or 0 for other in state.serving if other != name]
    seconds = seconds_until_others_known(unit.age or float("inf"), other_ages, _refresh_seconds(session))
    if not seconds:
        return
    last_used = time.monotonic()
    end = last_used + seconds
    title = f"wait up to {seconds:.0f} s, until Patroni knows another endpoint"
    with single_stage(session, title, where=name):
        while time.monotonic() < min(end, last_used + UNUSED_AFTER_SECONDS):
            time.sleep(1)
            if clients := read_client_addresses(session.fleet.hosts[name], port, unit.pid):
                last_used = time.monotonic()
                session.record_event(Waiting(f"{name} is still used by {', '.join(sorted(clients))}"))
