"""Judge the certificates of a cluster that we do not manage: whether they can be read, their dates and addresses. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta

from ...values.codes import Coded
from .fitness import dates
from .on_node import OwnersCertificate
from .verdicts import DISK, Flaw, Row, Survey, Validity, worst_first

SOON = timedelta(days=30)
"""Their owner may renew them late, as kubeadm does with each upgrade."""


def rows(survey: Survey) -> Iterator[Row]:
    """List them for `certs`."""
    for node, seen in survey.nodes.items():
        for each in (*seen.owners, *seen.other_clients):
            left = each.leaf.not_after - survey.now if each.leaf else None
            flaws = list(_flaws(survey, node, each))
            if each.lacks:
                flaws.append(wrong_names(node, each))
            yield Row(node, each.role, DISK, each.leaf, left, worst_first(flaws), renew_by=each.renew)
    for node, why in survey.unreachable.items():
        yield Row(node, "server", DISK, faults=(Flaw(Validity.NOT_SEEN, why, "see `status`"),))


def advice(survey: Survey) -> Iterator[Coded]:
    """Yield a line of `status` for each file that is unreadable or expires."""
    for node, seen in survey.nodes.items():
        for each in {each.path: each for each in (*seen.owners, *seen.other_clients)}.values():
            for flaw in _flaws(survey, node, each):
                said = f"{node}: {each.path}: {flaw.seen}; {flaw.do}"
                if flaw.verdict is Validity.EXPIRED:
                    yield Coded("certificate-expired", said)
                elif flaw.verdict is Validity.EXPIRING:
                    yield Coded("certificate-expiring", said)
                else:
                    yield Coded("needs-repair", said)


def wrong_names(node: str, file: OwnersCertificate) -> Flaw:
    """Describe a certificate that `lacks` an address."""
    addresses = ", ".join(file.lacks)
    seen = f"it lacks {addresses}, so whoever connects to that address rejects it"
    if file.extend:
        return Flaw(Validity.WRONG_NAMES, seen, f"run `{file.extend}` on {node}")
    return Flaw(Validity.WRONG_NAMES, seen, f"add {addresses} to {file.path} with the tool that issued it")


def _flaws(survey: Survey, node: str, file: OwnersCertificate) -> Iterator[Flaw]:
    if file.leaf is None:
        yield Flaw(Validity.UNREADABLE, "it is missing, or etcd cannot read it", f"put {file.path} back")
        return
    fix = f"run `{file.renew}` on {node}" if file.renew else f"renew {file.path} with the tool that issued it"
    if file in survey.nodes[node].other_clients:
        fix += ", or move it away if no client uses it"
    yield from dates(survey, node, file.leaf, None, survey.within or SOON, fix)
