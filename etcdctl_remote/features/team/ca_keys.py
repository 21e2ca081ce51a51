"""Check that the CA keys are shared, and that no colleague (*recipient*) who has left `pki.shared` has one in use."""

from ...engine.session.exposed_cas import removed_recipient_has_access, trusted_cas, trusts_exposed_ca
from ...engine.session.session import Session
from ...engine.session.task_policy import TaskPolicy
from ...errors import Refused
from ...observed.host.change_record import Record
from ...pki.generation import BUNDLES, Generation
from ...plan.step import Plan
from ...values.codes import Coded
from ...values.finding import Finding
from ...values.fix import run
from . import by_certificates

NOT_LOCKED_OUT = Finding(
    "ca-replacement-unfinished",
    "a recipient who was removed from `pki.shared` keeps access, because members trust a CA from before the removal",
    run("rotate-certs", ca=True),
)


def has_new_key(session: Session, policy: TaskPolicy, generation: Generation, record: Record) -> bool:
    """Whether the store has the key of a CA that no host trusts yet. On blank hosts, a CA used before is not new."""
    files_by_host, _ = by_certificates.read_public_files(session)
    bundles = b"".join(files.get(name, b"") for files in files_by_host.values() for name in BUNDLES)
    used_before = record.shared or (generation.formed and not policy.adopts)
    if used_before and not bundles:  # no host has any CA, as after a destroy
        return False
    return any(ca.key is not None and ca.root_pem not in bundles for ca in trusted_cas(generation))


def unshared_refusal(policy: TaskPolicy, reason: str) -> Refused:
    """Say why no host gets the new CA, and how to go on with an urgent repair."""
    # `policy.unshared` is None if the task has no such flag.
    override = "point `pki.shared.at` to a local folder" if policy.unshared is None else "add --unshared"
    return Refused(
        Coded("store-not-shared", f"no host gets a new CA while its key cannot be shared: {reason}"),
        f"fix that, then run the task again. For a repair that cannot wait, {override}, and keep this folder: it then "
        "has the only copy of the key",
        rerun=True,
    )


def pending_lockout(session: Session) -> list[Finding]:
    """Report a removed recipient who still has access."""
    return [NOT_LOCKED_OUT] if removed_recipient_has_access(session) else []


def exposed_by_replacement(before: Generation | None, after: Generation | None, record: Record) -> Plan:
    """Report a run that has finished a CA replacement, if the members still trust a CA whose key a removed recipient has."""
    if before is None or before.rotation is None or after is None or after.rotation:  # none ended here
        return Plan("")
    if not trusts_exposed_ca(after, record):
        return Plan("")
    note = (
        "a recipient who was removed from `pki.shared` STILL HAS ACCESS: this run has only finished an earlier "
        "replacement, and members trust a CA from before the removal. Run `rotate-certs --ca` again"
    )
    return Plan("", notes=(note,), left_out=("locking out the removed recipient",), incomplete=True)
