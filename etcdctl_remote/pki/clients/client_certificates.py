"""The certificates of the inventory's clients. Like those from `certs.issue`, they are kept in the register (`issued`)."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import cast

from ...desired.inventory.model import ClientSpec, ClusterSpec, KeyType
from ...values.finding import Finding
from ...values.fix import run
from ..csr import new_credential
from ..generation import Authorities, Due, Generation, State
from ..inspect import read_leaf
from ..outgoing_csr import Request
from ..reasons import why_renew
from ..store import Store
from . import issued
from .applications import KINDS, Application, IssueOptions, parse_application
from .issued import Issued


def newest(store: Store) -> dict[str, Issued]:
    """Return the newest certificate of each client that was ever in the inventory."""
    return {
        entry.name: entry
        for entry in issued.read_register(store.root)
        if entry.from_inventory and not entry.carried_over
    }


def revoked(cluster: ClusterSpec, generation: Generation | None, present: Mapping[str, Issued]) -> list[str]:
    """Name the inventory's clients whose newest certificate is revoked. `present` is the result of `newest`."""
    serials = generation.revocations.serials if generation else ()
    entries = filter(None, (present.get(client.name) for client in cluster.clients))
    return [entry.name for entry in entries if entry.leaf.serial in serials]


def signers(generation: Generation) -> Authorities:
    """Return the CAs that sign for clients. While a CA whose key is lost is replaced, the new CA signs from the start."""
    rotation = generation.rotation
    if rotation and rotation.state is State.TRUST_BOTH and generation.authorities.client.key_lost:
        return rotation.other  # in this state, the new CAs
    return generation.authorities


def due_for_renewal(
    cluster: ClusterSpec,
    generation: Generation | None,
    present: Mapping[str, Issued],
    now: datetime,
    criteria: Due,
) -> dict[str, str]:
    """Name the clients that need a new certificate, each with the reason. `present` is the result of `newest`."""

    def renewal_reason(client: ClientSpec) -> str:
        entry = present.get(client.name)
        profile = _application(cluster, client, entry if criteria.like_for_like else None).profile
        if entry is None or generation is None:
            return "new"
        if entry.leaf.serial in generation.revocations.serials:
            return "revoked"
        if entry.leaf.subject != profile.common_name:
            return "its kind changed"
        reasons = why_renew(entry.leaf, profile, signers(generation).client, now, criteria.within)
        return "; ".join(map(str, reasons)) or ("requested" if criteria.force else "")

    return {client.name: reason for client in cluster.clients if (reason := renewal_reason(client))}


def issue(
    store: Store,
    cluster: ClusterSpec,
    generation: Generation,
    clients: Iterable[ClientSpec],
    now: datetime,
    *,
    like: Mapping[str, Issued] = frozendict(),
    ends_earlier: Collection[str] = (),
) -> None:
    """Sign a certificate for each client, and enter it in the register. An external CA gets all requests at once.

    A client in `like` keeps the key type of that certificate. For one in `ends_earlier`, the earlier ones are `exposed`.
    """
    signer = signers(generation).client
    applications = [_application(cluster, client, like.get(client.name)) for client in clients]
    requests = [Request(app.name, "application", app.profile, signer) for app in applications]
    external = store.request_signatures(cluster, requests, now) if signer.is_external and requests else {}
    for app, request in zip(applications, requests, strict=True):
        credential = external.get(request.label) or new_credential(signer, app.profile, now)
        pem = credential.certificate_pem
        key = credential.key_pem
        entry = Issued(
            number="",  # the store numbers the entry
            name=app.name,
            kind=app.kind,
            authority=signers(generation).directory,
            certificate_pem=pem,
            key_pem=key,
            leaf=read_leaf(pem, key),
            from_inventory=True,
            ends_earlier=app.name in ends_earlier,
        )
        store.append(issued.entry_files(entry))
        store.tidy(cluster, [credential])  # removes the request that an external CA has answered


def departed(
    cluster: ClusterSpec, generation: Generation, register: Iterable[Issued], now: datetime
) -> list[Issued]:
    """Return the certificates that members still accept from clients that have left the inventory, oldest first."""
    names = {client.name for client in cluster.clients}
    return [
        entry
        for entry in register
        if entry.from_inventory and entry.name not in names and entry.accepted(generation, now)
    ]


def exposed(
    cluster: ClusterSpec, generation: Generation, register: Sequence[Issued], now: datetime
) -> list[Issued]:
    """Return the certificates that members still accept from deleted hosts of the inventory's clients, oldest first."""
    names = {client.name for client in cluster.clients}
    entries = [entry for entry in register if entry.from_inventory and entry.name in names]
    replaced_at = {
        entry.name: place
        for place, entry in enumerate(entries)
        if entry.ends_earlier and not entry.carried_over
    }
    return [
        entry
        for place, entry in enumerate(entries)
        if place < replaced_at.get(entry.name, 0) and entry.accepted(generation, now)
    ]


def exposure_notes(entries: Iterable[Issued], generation: Generation) -> Iterator[Finding]:
    """Report each of the `exposed` certificates."""
    can_revoke = generation.authorities.client.key is not None
    for entry in entries:
        end = entry.leaf.not_after
        problem = f"a deleted host of the client {entry.name} may have a certificate that is valid until {end:%Y-%m-%d}"
        by_deploy = run("deploy").remark(f"while all hosts of {entry.name} are reachable")
        yield Finding(
            "keys-still-work",
            problem,
            by_deploy if can_revoke else run("certs.revoke", serial=entry.leaf.serial),
        )


def departure_notes(entries: Iterable[Issued]) -> Iterator[Finding]:
    """Report each client among the `departed` certificates."""
    for name, entry in {entry.name: entry for entry in entries}.items():
        end = entry.leaf.not_after
        problem = f"the client {name} is no longer in the inventory, but its certificate is valid until {end:%Y-%m-%d}"
        yield Finding("keys-still-work", problem, run("certs.revoke", name=name))


def _application(cluster: ClusterSpec, client: ClientSpec, like: Issued | None) -> Application:
    """Describe a client's certificate.

    The common name is the client's name, also for an API server, because etcd takes it as the user name.
    """
    kind = client.kind if client.kind in KINDS else ""
    default = parse_application(cluster, IssueOptions(client.name, kind))
    common_name = "" if client.uses_gateway else client.name  # the JSON gateway refuses a common name
    key = cast(KeyType, like.leaf.key_type) if like else default.profile.key
    return replace(default, profile=replace(default.profile, common_name=common_name, key=key))
