"""Work out a cluster's first or next set of certificates (a generation). Refuse an inventory that contradicts it."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from ..desired.inventory.model import ClusterSpec
from ..errors import Refused
from . import external_roots
from .authority import Authority, Credential
from .crl import Port
from .csr import new_credential
from .generation import EXPIRED, Authorities, Due, Generation, Slot, from_cas
from .inspect import Leaf, profile_like, read_leaf
from .outgoing_csr import Request
from .profiles import Kind, Profile, node_profiles, split_names
from .reasons import BY_INVENTORY, Reason, Renewal, Trigger, why_renew

IF_MOVING = "if you are moving the same cluster to new, empty hosts, run `restore --from latest`"
_NEW = Reason(Trigger.NEW, "new")
_ASKED = Reason(Trigger.ASKED, "requested")


def first_generation(cluster: ClusterSpec, now: datetime) -> Generation:
    """Create the generation of an empty store: new CAs and a token, but no leaves."""
    authorities = new_authorities(cluster, now)
    return replace(
        from_cas(authorities),
        unsaved_changes=tuple(_new_ca(ca) for ca in (authorities.client, authorities.own_peer) if ca),
        new_authorities=True,
    )


def new_authorities(cluster: ClusterSpec, now: datetime) -> Authorities:
    """Create the CAs that the inventory asks for, with new keys, or read the roots of its external CA."""
    if cluster.pki.external:
        return Authorities(*external_roots.read(cluster.pki.external))
    client = new_authority(cluster, "client", now)
    return Authorities(client, None if cluster.pki.peer_ca == "same" else new_authority(cluster, "peer", now))


def new_authority(cluster: ClusterSpec, port: Port, now: datetime) -> Authority:
    name = f"{cluster.name} etcd peer CA" if port == "peer" else f"{cluster.name} etcd CA"
    return Authority.create(name, cluster.pki.key, cluster.pki.ca_days, now)


def renew_leaves(
    generation: Generation, cluster: ClusterSpec, now: datetime, due: Due = EXPIRED, *, moving: bool = False
) -> Generation:
    """Issue what `cluster` needs and `generation` lacks; leaves that are fine stay as they are.

    So do those of nodes that the inventory lacks, because it may be an old copy. With `moving`, the cluster goes to
    other hosts, so the inventory need not share an address with `generation`.
    """
    if generation.authorities.own_peer:
        _refuse_other_peer_ca([generation.authorities], cluster)
    if not moving:
        refuse_other_nodes(generation, cluster)
    renewed = _issue_due_leaves(generation, cluster, now, due)
    replaced = [leaf for slot, leaf in generation.leaves.items() if renewed.leaves.get(slot) != leaf]
    return replace(renewed, replaced_leaves=(*generation.replaced_leaves, *replaced))


def without_other_nodes(generation: Generation, cluster: ClusterSpec, now: datetime) -> Generation:
    """Drop the leaves of nodes that have left the inventory, if the generation is to be saved anyway.

    Leaves that still work stay until a removal has visited their host. By them `status` knows that it has our keys.
    """
    if not generation.unsaved_changes:
        return generation
    others = generation.nodes - {node.name for node in cluster.nodes}
    working = {
        node
        for (node, kind), leaf in generation.leaves.items()
        if node in others and generation.formed and now < leaf.not_after
        if leaf.trusted_by(generation.authorities.signer(kind).certificate)
    }
    return generation.without(others - working)


def _issue_due_leaves(generation: Generation, cluster: ClusterSpec, now: datetime, due: Due) -> Generation:
    credentials = dict(generation.credentials)
    leaves = dict(generation.leaves)
    changes = list(generation.unsaved_changes)
    pending = dict(generation.pending_requests)
    stand_ins: dict[Authority, Authority] = {}  # by real CA: the throw-away CA that signs placeholders
    for slot, wanted in _slots(cluster, due):
        owner, kind = slot
        signer = generation.authorities.signer(kind)
        if slot in pending and pending[slot].authority == signer:
            continue  # it has a placeholder for this CA already
        leaf = generation.leaves.get(slot)
        reasons = why_renew(leaf, wanted, signer, now, due.within) if leaf else [_NEW]
        if due.like_for_like:
            reasons = [reason for reason in reasons if reason.cause not in BY_INVENTORY]
        if not (reasons or due.force):
            continue
        profile = profile_like(leaf, wanted) if leaf and due.like_for_like else wanted
        if signer.signs_after_consent:
            # The plan gets a placeholder leaf. `Store.sign_pending` replaces it once the operator has confirmed.
            pending[slot] = Request(owner, kind.value, profile, signer)
            stand_ins[signer] = stand_ins.get(signer) or signer.placeholder(now)
        credentials[slot] = new_credential(stand_ins.get(signer, signer), profile, now)
        leaves[slot] = read_leaf(credentials[slot].certificate_pem)
        remark = _remark(leaves[slot], signer, profile, now)
        changes.append(Renewal(owner, kind, tuple(reasons or [_ASKED]), remark))
    still_in_use = {slot: generation.credentials[slot] for slot in pending if slot in generation.credentials}
    placeholder_cas = b"".join(ca.certificate for ca in stand_ins.values())
    return replace(
        generation,
        credentials=credentials,
        leaves=leaves,
        unsaved_changes=tuple(changes),
        pending_requests=pending,
        credentials_in_use=still_in_use | dict(generation.credentials_in_use),
        placeholder_trust=generation.placeholder_trust + placeholder_cas,
    )


def with_signed_leaves(generation: Generation, signed: Mapping[Slot, Credential]) -> Generation:
    """Replace the placeholders with the real certificates."""
    leaves = {slot: read_leaf(credential.certificate_pem) for slot, credential in signed.items()}
    return replace(
        generation,
        credentials={**generation.credentials, **signed},
        leaves={**generation.leaves, **leaves},
        pending_requests={
            slot: request for slot, request in generation.pending_requests.items() if slot not in signed
        },
        credentials_in_use={},
        placeholder_trust=b"",
    )


def _slots(cluster: ClusterSpec, due: Due) -> Iterator[tuple[Slot, Profile]]:
    for node in cluster.nodes:
        if due.only is None or node.name in due.only:
            profiles = node_profiles(cluster, node)
            yield from (((node.name, kind), profiles[kind]) for kind in Kind if kind in due.kinds)


def _remark(leaf: Leaf, signer: Authority, profile: Profile, now: datetime) -> str:
    """Say what is unusual about a new leaf: an external CA signs it, or the end of its CA has cut its lifetime short."""
    if signer.is_external:
        return "to be signed by the external CA"
    requested_end = now + timedelta(days=profile.days)
    is_cut_short = leaf.not_after >= signer.not_after and requested_end > signer.not_after
    return f"valid only until {leaf.not_after:%Y-%m-%d}, when its CA expires" if is_cut_short else ""


def _refuse_other_peer_ca(ca_sets: Collection[Authorities], cluster: ClusterSpec) -> None:
    modes = {"separate" if ca_set.own_peer else "same" for ca_set in ca_sets}
    if cluster.pki.peer_ca not in modes:
        (stored_mode,) = modes  # there are two modes, and the inventory's is not here
        alternative = (
            ". Or run `rotate-certs --ca`, which gives peers their own CA" if stored_mode == "same" else ""
        )
        raise Refused(
            f"the inventory says `peer_ca: {cluster.pki.peer_ca}`, but the certificates of "
            f"{cluster.name} were created with `peer_ca: {stored_mode}`",
            f"set `peer_ca: {stored_mode}` again: the running members would not trust another CA{alternative}",
        )


def refuse_other_signer(generation: Generation, cluster: ClusterSpec) -> None:
    """Refuse CAs that differ from the inventory's: replacing them is a separate task."""
    spec = cluster.pki.external
    ca_sets = [generation.authorities]
    if generation.rotation:
        ca_sets.append(generation.rotation.other)
    _refuse_other_peer_ca(ca_sets, cluster)
    wants_external = spec is not None
    if not any(ca_set.client.is_external == wants_external for ca_set in ca_sets):
        asks = "asks" if spec else "does not ask"
        uses = "does not use" if spec else "uses"
        raise Refused(
            f"the inventory {asks} for an external CA (`pki.external`), but {cluster.name} {uses} one",
            "undo your change to `pki.external`, or replace the CAs with `rotate-certs --ca`",
        )
    if spec and Authorities(*external_roots.read(spec)) not in ca_sets:
        raise Refused(
            f"{spec.trust} does not contain the CA that {cluster.name} trusts, "
            f"{generation.authorities.client.common_name!r}",
            "restore the previous file, or replace the CAs with `rotate-certs --ca`",
        )


def refuse_other_nodes(generation: Generation, cluster: ClusterSpec, advice: str = IF_MOVING) -> None:
    """Refuse the certificates of a cluster on other nodes: its token and CAs do not belong to this cluster.

    Nodes are added, removed and readdressed, so one peer address in common is enough. The store's addresses
    come from its peer certificates; addresses that are not known yet do not count. `advice` says what to do
    if it is the same cluster after all.
    """
    advertised = {node.name: node.advertised for node in cluster.nodes if node.advertise or node.address}
    peers = {node: leaf.names for (node, kind), leaf in generation.leaves.items() if kind is Kind.PEER}
    # Every certificate contains its node's name, but the name counts as an address only if it is advertised.
    stored_addresses = {
        node: names if advertised.get(node) == node else names - {node} for node, names in peers.items()
    }
    dns_names, addresses = split_names(advertised.values())
    certified = frozenset().union(*stored_addresses.values())
    in_common = {*dns_names, *map(str, addresses)} & certified
    if not stored_addresses or not advertised or in_common:
        return
    stored_nodes = ", ".join(
        f"{node} ({', '.join(sorted(names))})" for node, names in sorted(stored_addresses.items())
    )
    raise Refused.unchanged(
        f"certs/{cluster.name} belongs to a cluster on {stored_nodes}, "
        f"but {cluster.source} has none of these addresses. "
        f"It lists {', '.join(f'{node} ({address})' for node, address in advertised.items())}",
        f"{advice}. For a different cluster, "
        "use another `cluster:` name or put its inventory in its own folder. "
        f"If the old cluster is gone for good, move certs/{cluster.name} aside",
    )


def _new_ca(ca: Authority) -> str:
    return f"CA {ca.common_name!r} (new, valid until {ca.not_after:%Y-%m-%d})"
