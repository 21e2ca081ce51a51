"""The certificates of the inventory's clients. They are kept in the register, like those from `certs.issue`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import datetime

from ...desired.inventory.model import ClientSpec, ClusterSpec
from ..generation import Authorities, Due, Generation, State
from ..inspect import read_leaf
from ..outgoing_csr import Request
from ..reasons import why_renew
from ..store import Store
from . import issued
from .applications import KINDS, Application, IssueOptions, application
from .issued import Issued


def newest(store: Store) -> dict[str, Issued]:
    """Return the newest certificate of each client that was ever in the inventory."""
    return {one.name: one for one in issued.issued(store.root) if one.declared and not one.carried_over}


def signers(held: Generation) -> Authorities:
    """Return the CAs that sign for clients. If the old key is lost, the new CA signs as soon as members trust it."""
    begun = held.rotation
    early = begun and begun.state is State.TRUST_BOTH and held.authorities.client.key_lost
    return begun.other if begun and early else held.authorities


def due(
    cluster: ClusterSpec, held: Generation | None, present: Mapping[str, Issued], now: datetime, asked: Due
) -> dict[str, str]:
    """Name the clients that need a new certificate, each with the reason."""

    def why(client: ClientSpec) -> str:
        one = present.get(client.name)
        profile = _application(cluster, client).profile
        if one is None or held is None:
            return "new"
        if one.leaf.serial in held.revocations.serials:
            return "revoked"
        if one.leaf.subject != profile.common_name:
            return "its kind changed"
        reasons = why_renew(one.leaf, profile, signers(held).client, now, asked.within)
        return "; ".join(map(str, reasons)) or ("requested" if asked.force else "")

    return {client.name: reason for client in cluster.clients if (reason := why(client))}


def issue(
    store: Store, cluster: ClusterSpec, held: Generation, clients: Iterable[ClientSpec], now: datetime
) -> None:
    """Sign a certificate for each client, and enter it in the register. An external CA gets all requests at once."""
    signer = signers(held).client
    wanted = [_application(cluster, client) for client in clients]
    requests = [Request(one.name, "application", one.profile, signer) for one in wanted]
    answers = store.requested(cluster, requests, now) if signer.outside and requests else {}
    for one, request in zip(wanted, requests, strict=True):
        made = answers.get(request.label) or signer.issue(one.profile, now)
        pem = made.certificate_pem
        key = made.key_pem
        entry = Issued(
            "", one.name, one.kind, signers(held).place, pem, key, read_leaf(pem, key), declared=True
        )
        store.append(issued.entry_files(entry))
        store.tidy(cluster, [made])


def departed(
    cluster: ClusterSpec, held: Generation, register: Iterable[Issued], now: datetime
) -> Iterator[str]:
    """Report the clients that have left the inventory, and whose certificates members still accept."""
    names = {client.name for client in cluster.clients}
    left = {
        one.name: one
        for one in register
        if one.declared and one.name not in names and one.accepted(held, now)
    }
    for name, one in left.items():
        yield (
            f"the client {name} is no longer in the inventory, but its files stay where they are, and its certificate "
            f"is valid until {one.leaf.not_after:%Y-%m-%d}: run `certs.revoke --name {name}`"
        )


def _application(cluster: ClusterSpec, client: ClientSpec) -> Application:
    """Its common name is the client's own, also for an API server: that is its user in etcd."""
    found = application(cluster, IssueOptions(client.name, client.kind if client.kind in KINDS else ""))
    return replace(
        found, profile=replace(found.profile, common_name="" if client.uses_gateway else client.name)
    )
