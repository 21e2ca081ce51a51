"""Check a certificate's dates, issuer, names and usages. `survey.generation` is the certificate store, if any. Pure."""

import hashlib
from collections.abc import Iterator
from datetime import timedelta

from ...desired.inventory.durations import duration
from ...pki import chain
from ...pki.generation import Generation
from ...pki.inspect import Leaf, is_adopted_leaf, lacking_names, read_leaf
from ...pki.profiles import Kind, Profile, node_profiles
from ...values.finding import Finding
from ...values.fix import Fix, by_hand, run, steps, when
from .on_node import NodeCertificates
from .pem_files import parse_bundle
from .report_model import CLIENT_CA, CLIENT_INTERMEDIATE, PEER_CA, Survey, Validity

DEPLOY = run("deploy").which("installs the files from the certificate store")
ROTATE = run("rotate-certs")
ROTATE_CA = run("rotate-certs", ca=True)
BUNDLES = {CLIENT_CA: "ca.crt", PEER_CA: "peer-ca.crt"}
CLOCK_TOLERANCE = timedelta(seconds=2)
"""The tolerance for the clocks of two healthy hosts, including the round trip."""


def stored_cas(survey: Survey, role: str) -> tuple[Leaf, ...]:
    """List the CAs that the store trusts in this role."""
    if survey.generation is None:
        return ()
    return parse_bundle(
        survey.generation.ca_bundle if role == CLIENT_CA else survey.generation.peer_ca_bundle
    )


def signer_fingerprint(survey: Survey, role: str) -> str:
    """The fingerprint of the CA that signs now; empty if it is not known here.

    For an external CA this is the root, because only its owner knows which intermediate signs next.
    """
    if survey.generation is None:
        return ""
    authorities = survey.generation.authorities
    signer = authorities.client if role in (CLIENT_CA, CLIENT_INTERMEDIATE) else authorities.peer
    root = signer.chain[-1]
    certificate = root if signer.is_external else signer.parsed
    return read_leaf(chain.pem([certificate])).fingerprint


def leaf_flaws(
    survey: Survey, node: str, kind: Kind, leaf: Leaf, fix: Fix, ahead: timedelta | None = None
) -> Iterator[Finding]:
    """Check a leaf's dates, issuer, names and usages. `fix` is the advice for its flaws; `date_flaws` explains `ahead`."""
    renew = _advise_renewal(survey, kind, leaf) if fix is ROTATE else fix
    yield from date_flaws(survey, node, leaf, renew, ahead)
    yield from _issuer_flaws(survey, node, kind, leaf, fix)
    profile = _profile(survey, node, kind)
    missing_names = lacking_names(leaf, profile) if profile else []
    if missing_names:
        yield Finding(Validity.WRONG_NAMES, f"it lacks {', '.join(missing_names)}", fix)
    # A leaf that another installer made, and that came with `adopt`, need not have our usages.
    needed_usages = profile.usages if profile and not is_adopted_leaf(leaf, profile) else ()
    if missing_usages := [usage for usage in needed_usages if usage not in leaf.usages]:
        problem = f"it cannot be used as a {' and '.join(missing_usages)} certificate"
        yield Finding(Validity.WRONG_USAGES, problem, fix)


def _advise_renewal(survey: Survey, kind: Kind, leaf: Leaf) -> Fix:
    if survey.generation and leaf.not_after >= survey.generation.authorities.signer(kind).not_after:
        return ROTATE_CA  # the leaf ends with its CA, so a new leaf would last no longer
    if survey.within and survey.within > leaf.last_third:  # by default only the last third is renewed
        return run("rotate-certs", within=duration(survey.within))
    return ROTATE


def date_flaws(
    survey: Survey,
    node: str,
    leaf: Leaf,
    fix: Fix,
    ahead: timedelta | None = None,
    window: timedelta | None = None,
) -> Iterator[Finding]:
    """Check the dates. The clock of `node` is `ahead` of this computer's.

    Unless the survey says otherwise, it is expiring within `window` of its end, or by default in its last third.
    """
    host_time = survey.now + (ahead or timedelta())
    clock = f"by the clock of {node}, which shows {host_time:%Y-%m-%d %H:%M} UTC"
    if leaf.not_after <= survey.now:
        yield Finding(Validity.EXPIRED, f"expired on {leaf.not_after:%Y-%m-%d %H:%M} UTC", fix)
    elif leaf.not_after <= host_time:
        yield Finding(Validity.EXPIRED, f"expired {clock}", by_hand(f"correct the clock of {node}"))
    elif host_time + CLOCK_TOLERANCE < leaf.not_before:
        begins = f"valid from {leaf.not_before:%Y-%m-%d %H:%M} UTC"
        if leaf.not_before <= survey.now:
            problem = f"{begins}, still in the future {clock}"
            yield Finding(Validity.NOT_YET_VALID, problem, by_hand(f"correct the clock of {node}"))
        else:
            yield Finding(Validity.NOT_YET_VALID, begins, by_hand("check the clocks").then(fix))
    elif leaf.not_after - survey.now <= (survey.within or window or leaf.last_third):
        left = leaf.days_left(survey.now)
        yield Finding(Validity.EXPIRING, f"expires on {leaf.not_after:%Y-%m-%d}, in {left} days", fix)


def _issuer_flaws(survey: Survey, node: str, kind: Kind, leaf: Leaf, fix: Fix) -> Iterator[Finding]:
    """Report a leaf whose issuer is missing from a CA bundle, or is no longer the CA that signs."""
    role = PEER_CA if kind is Kind.PEER else CLIENT_CA
    on_node = survey.nodes.get(node)
    bundles = {
        "the certificate store": stored_cas(survey, role),
        f"{BUNDLES[role]} of {node}": parse_bundle(on_node.pem(BUNDLES[role])) if on_node else (),
    }
    intermediates = [*leaf.intermediates, *(ca.certificate for ca in _intermediates(survey, node, kind))]
    without_issuer = [
        where
        for where, cas in bundles.items()
        if cas and not chain.leads_to(leaf.certificate, intermediates, [ca.certificate for ca in cas])
    ]
    if without_issuer:
        yield Finding(Validity.WRONG_ISSUER, f"{leaf.issuer} is not in {' or in '.join(without_issuer)}", fix)
    elif survey.generation:
        signer = survey.generation.authorities.signer(kind)
        if not signer.has_signed(leaf.certificate, intermediates):
            problem = f"signed by {leaf.issuer}, but the current CA is {signer.common_name}"
            yield Finding(Validity.WRONG_ISSUER, problem, fix)


def _intermediates(survey: Survey, node: str, kind: Kind) -> tuple[Leaf, ...]:
    """Return the intermediates in this leaf's files. A leaf read from the wire comes without them."""
    stored = survey.generation.credentials.get((node, kind)) if survey.generation else None
    on_node = survey.nodes.get(node)
    files = (stored.certificate_pem if stored else None, on_node.pem(f"{kind.stem}.crt") if on_node else None)
    return tuple(ca for pem in files for ca in parse_bundle(pem)[1:])


def _profile(survey: Survey, node: str, kind: Kind) -> Profile | None:
    """Return the names and usages that this leaf should have; None while the node's address is unknown."""
    spec = survey.cluster.node(node)
    return node_profiles(survey.cluster, spec)[kind] if spec.address else None


def remedy(survey: Survey, node: str, kind: Kind, leaf: Leaf | None) -> Fix:
    """Advise how to fix a leaf on a node: install the store's if that one is fine, else issue a new one."""
    stored = stored_leaf(survey, node, kind)
    if stored is None or (leaf and leaf.fingerprint == stored.fingerprint):
        return ROTATE
    return ROTATE if any(leaf_flaws(survey, node, kind, stored, ROTATE)) else DEPLOY


def stored_leaf(survey: Survey, node: str, kind: Kind) -> Leaf | None:
    return survey.generation.leaves.get((node, kind)) if survey.generation else None


def has_wrong_key(generation: Generation | None, on_node: NodeCertificates, kind: Kind) -> bool:
    """Judge a key on a node's disk. We know only its digest, so we can compare it only if the store has the same leaf."""
    stored = generation.credentials.get((on_node.node, kind)) if generation else None
    key = on_node.files.get(f"{kind.stem}.key")
    leaves = parse_bundle(on_node.pem(f"{kind.stem}.crt"))
    if not (stored and key and key.sha256 and leaves[:1] == parse_bundle(stored.certificate_pem)[:1]):
        return False
    return hashlib.sha256(stored.key_pem.reveal).hexdigest() != key.sha256


def advise_newer_store(survey: Survey) -> Fix:
    newer_copy = when(f"because another copy of certs/{survey.cluster.name} may be newer", "get that copy")
    return steps(newer_copy, when("if there is none", DEPLOY))


def port(survey: Survey, kind: Kind) -> int:
    """Return the port on which a leaf of this kind is served or presented."""
    return survey.cluster.ports.peer if kind is Kind.PEER else survey.cluster.ports.client
