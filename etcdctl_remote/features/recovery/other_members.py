"""Old members that are not in the inventory. If they keep running after a rebuild, there are two live clusters."""

from collections.abc import Iterator, Mapping
from itertools import product

from ...desired.inventory.model import ClusterSpec
from ...engine.installation.interface import Installation
from ...engine.rollout.membership import member_label, nodes_by_id
from ...engine.session.session import Session
from ...errors import Refused
from ...observed.connectivity.wire import LINK_SECONDS, credential_to_present, request_peer_url, responds
from ...observed.member.matching import peer_url
from ...observed.state import ClusterState, Data
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...plan.step import Note
from ...values import untrusted


def _unlisted_members(installation: Installation, state: ClusterState) -> dict[str, str]:
    """Map peer URL to name, for members that are in etcd's settings or last member list, but not in the inventory."""
    members = {node: installation.member(state, node) for node in state.hosts}
    new_urls = {url for member in members.values() for url in member.peer_urls}
    names_with_data = {
        members[node].name for node in state.installed if state.hosts[node].data is Data.MEMBER
    }
    entries = sorted(entry for member in members.values() for entry in member.initial_cluster)
    names_by_url = {}
    for entry in entries:
        name, _, url = entry.partition("=")  # NAME=URL
        names_by_url[untrusted.url(url)] = name
    for last_listed in state.last_members:
        names_by_url |= dict.fromkeys(last_listed.peer_urls, last_listed.name or f"{last_listed.id:x}")
    return {
        url: name
        for url, name in names_by_url.items()
        if url and name not in names_with_data and url not in new_urls
    }


def notes(installation: Installation, state: ClusterState) -> Iterator[str | Note]:
    """Name the old members that must stay off."""
    if former := [f"{name} ({url})" for url, name in _unlisted_members(installation, state).items()]:
        yield Note.loss(
            f"former members that are not in the inventory: {', '.join(former)}. Keep each one off for good, or you will "
            "have two live clusters"
        )


def refuse_running(installation: Installation, state: ClusterState) -> None:
    """Refuse while a member outside the inventory runs: it would keep serving the old data beside the new cluster."""
    session = installation.session
    unlisted = _unlisted_members(installation, state)
    if generation := session.certs.load():  # with our certificates, we can read their member lists
        running = _in_member_list(session.cluster, state)
        if not running:
            running = _find_in_our_cluster(session, generation, state, unlisted)
    else:
        running = _find_responding(session, unlisted)
    if running:
        raise Refused.unchanged(
            f"members that are not in the inventory would keep running as a second {session.cluster.name}: "
            f"{', '.join(running)}",
            "add each of these members to the inventory, without `remove: true`, or stop it for good: disable etcd on its "
            "host, and run `remove-node --name NAME` if the cluster has a quorum",
            running,
        )


def _in_member_list(cluster: ClusterSpec, state: ClusterState) -> dict[str, str]:
    """Map name to peer URLs, for the entries of the current member list that belong to no node."""
    nodes = nodes_by_id(cluster, state)
    return {
        member_label(state, member): " ".join(member.peer_urls)
        for member in state.members
        if member.id not in nodes
    }


def _find_responding(session: Session, unlisted: Mapping[str, str]) -> dict[str, str]:
    """Find the unlisted members that respond at all. Their member lists cannot be read without a peer certificate."""
    hosts = session.fleet.hosts
    return {
        name: f"{url} responds"
        for url, name in unlisted.items()
        if responds(hosts[min(hosts)], url, None, LINK_SECONDS)  # any host can ask; None: no certificate
    }


def _find_in_our_cluster(
    session: Session, generation: Generation, state: ClusterState, unlisted: Mapping[str, str]
) -> dict[str, str]:
    """Find the unlisted members that still run as members of this cluster.

    Each host with data asks each of them for its member list. A list that names the asking host is this cluster's.
    """
    cluster = session.cluster

    def ask(pair: tuple[str, str]) -> str:
        name, url = pair  # the asking node, and an unlisted member's peer URL
        credential = credential_to_present(generation, (name, Kind.PEER))
        _, member_list = request_peer_url(session.fleet.hosts[name], url, credential, "/members")
        return member_list

    hosts = [name for name, host in state.hosts.items() if host.data is Data.MEMBER]
    answers = session.fleet.spread({" ".join(pair): pair for pair in product(hosts, unlisted)}, ask)
    running = {}
    for name, url in product(hosts, unlisted):
        quoted_peer_url = f'"{peer_url(cluster, cluster.node(name))}"'  # as it stands in the JSON
        member_list = str(answers[f"{name} {url}"])
        if quoted_peer_url.lower() in member_list.lower():
            running[unlisted[url]] = f"{url} responds to {name}, and has {name} in its member list"
    return running
