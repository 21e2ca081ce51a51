"""Judge the certificates of an attached cluster: whether they can be read, their dates and addresses. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta

from ...values.codes import Coded
from .leaf_checks import date_flaws
from .on_node import OwnersCertificate
from .report_model import DISK, Flaw, Row, Survey, Validity, worst_first

EXPIRY_WINDOW = timedelta(days=30)
"""When a certificate counts as expiring. The cluster's owner may renew late, as kubeadm does with each upgrade."""


def rows(survey: Survey) -> Iterator[Row]:
    """Yield a row of `certs` for each certificate file and for each unreachable host."""
    for node, on_node in survey.nodes.items():
        for file in (*on_node.owners, *on_node.other_clients):
            left = file.leaf.not_after - survey.now if file.leaf else None
            flaws = list(_flaws(survey, node, file))
            if file.lacks:
                flaws.append(wrong_names(node, file))
            yield Row(
                node, file.role, DISK, file.leaf, left=left, faults=worst_first(flaws), renew_by=file.renew
            )
    for node, why in survey.unreachable.items():
        yield Row(node, "server", DISK, faults=(Flaw(Validity.NOT_SEEN, why, "see `status`"),))


def advice(survey: Survey) -> Iterator[Coded]:
    """Yield a line of `status` for each file that is unreadable or expires."""
    for node, on_node in survey.nodes.items():
        by_path = {file.path: file for file in (*on_node.owners, *on_node.other_clients)}
        for file in by_path.values():
            for flaw in _flaws(survey, node, file):
                text = f"{node}: {file.path}: {flaw.symptom}; {flaw.fix}"
                if flaw.verdict is Validity.EXPIRED:
                    yield Coded("certificate-expired", text)
                elif flaw.verdict is Validity.EXPIRING:
                    yield Coded("certificate-expiring", text)
                else:
                    yield Coded("needs-repair", text)


def wrong_names(node: str, file: OwnersCertificate) -> Flaw:
    """Describe a certificate that `lacks` an address."""
    addresses = ", ".join(file.lacks)
    problem = f"it lacks {addresses}, so whoever connects to that address rejects it"
    if file.extend:
        return Flaw(Validity.WRONG_NAMES, problem, f"run `{file.extend}` on {node}")
    return Flaw(Validity.WRONG_NAMES, problem, f"add {addresses} to {file.path} with the tool that issued it")


def _flaws(survey: Survey, node: str, file: OwnersCertificate) -> Iterator[Flaw]:
    if file.leaf is None:
        yield Flaw(Validity.UNREADABLE, "it is missing, or etcd cannot read it", f"put {file.path} back")
        return
    fix = f"run `{file.renew}` on {node}" if file.renew else f"renew {file.path} with the tool that issued it"
    if file in survey.nodes[node].other_clients:
        fix += ", or move it away if no client uses it"
    yield from date_flaws(survey, node, file.leaf, ahead=None, window=survey.within or EXPIRY_WINDOW, fix=fix)
