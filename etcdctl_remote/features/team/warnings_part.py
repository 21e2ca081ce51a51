"""The part of a change that warns if its plan would revert another folder's changes, or bring an edit along."""

from collections.abc import Iterator, Sequence

from ...engine.change import ChangeRun, Part
from ...engine.rollout.lost_certificates import require_certificates
from ...engine.session.session import Session
from ...engine.session.task_policy import TaskPolicy
from ...pki import chain, history
from ...pki.authority import plain_name
from ...pki.clients.issued import read_register
from ...pki.generation import BUNDLES
from ...plan.step import Plan
from ...values.dangers import Danger, Purpose
from ..backups.deployed_rules import exposures
from . import by_certificates, inventory_check, store_check
from .inventory_check import Revert
from .undeployed_edits import brought_along

COMES_BACK = {
    history.AUTHORITIES: "the old CAs come back: clients with a certificate from a newer CA are locked out",
    history.NODES: "the nodes' old keys come back: if they have leaked, run `rotate-certs --ca` afterwards",
    history.REVOCATIONS: "certificates that were revoked since work again: revoke them again afterwards",
    history.SECRETS: "the old secrets for etcd's auth come back: `rotate-certs --ca` replaces them",
    history.CLIENTS: "the clients' old keys come back: `rotate-certs --force` replaces them",
    history.PASSWORDS: "the clients' old passwords may come back: `rotate-certs --passwords` replaces them",
}


class WarningsPart(Part):
    """Adds warnings to the task's plan, and no steps. The constructor refuses a revert that needs `--outdated`."""

    def __init__(self, session: Session, policy: TaskPolicy, reverts: Sequence[Revert]) -> None:
        self._session = session
        self._policy = policy
        self._reverts_record = not all(revert.takes_steps for revert in reverts)
        self._warnings = inventory_check.warn_or_refuse(session, policy, reverts)
        if session.access.outdated_parts and policy.outdated:  # the store is old, and `--outdated` was given
            self._warnings = self._warnings.then(dangers(session))
        if policy.sets_recipients:
            self._warnings = self._warnings.with_dangers(exposures(session))

    def forecast(self, plan: Plan) -> Plan:
        return self._warnings.with_dangers(brought_along(self._session, self._policy, plan))

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        if (self._warnings.dangers or self._reverts_record) and self._policy.sets_recipients:
            change.confirm(self, plan).guards.record_change()  # no step would record these keys
        return change.forecast(self, plan)


def dangers(session: Session) -> Plan:
    """Warn of each outdated part of the store. If hosts still have their files, also name the CAs and serials."""
    consequences = (
        consequence for part, consequence in COMES_BACK.items() if part in session.access.outdated_parts
    )
    warnings = (
        Danger(Purpose.STORE_OUTDATED, line) for line in (store_check.describe(session), *consequences)
    )
    return Plan("").with_dangers(warnings).with_notes(_details(session))


def _details(session: Session) -> Iterator[str]:
    generation = require_certificates(session)
    files_by_host, _ = by_certificates.read_public_files(session)
    holders = {
        certificate.leaf.serial: certificate.name for certificate in read_register(session.certs.store().root)
    }
    unrevoked: set[str] = set()
    for files in files_by_host.values():
        unrevoked |= by_certificates.lost_revocations(generation, files)
    for serial in sorted(unrevoked):
        holder = f" of {holders[serial]}" if serial in holders else ""
        yield f"the revoked certificate{holder} works again, until you run `certs.revoke --serial {serial}`"
    host_bundles = b"".join(files.get(name, b"") for files in files_by_host.values() for name in BUNDLES)
    for ca in dict.fromkeys(chain.load(generation.ca_bundle + generation.peer_ca_bundle)):
        if host_bundles and chain.pem([ca]).strip() not in host_bundles:  # in the store, but on no host
            yield f"the dropped CA {plain_name(ca.subject)!r} is trusted again"
