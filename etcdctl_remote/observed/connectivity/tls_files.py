"""Rules about the certificate files that a member's settings name: etcd must be able to load them. Pure."""

from collections.abc import Iterator

from ...values.basis import Basis
from ...values.finding import Finding, Trait
from .cause import at, edit
from .evidence import MemberFacts
from .setup import MemberSetup, Port

_PAIRS = {"cert-file": "key-file", "client-cert-file": "client-key-file"}


def _tls_ports(setup: MemberSetup) -> Iterator[Port]:
    return filter(setup.uses_tls_files, Port)


def key_flags(setup: MemberSetup) -> dict[str, str]:
    """Map each certificate flag of the ports with TLS to the flag of its key."""
    return {side.flag(flag): side.flag(key) for side in _tls_ports(setup) for flag, key in _PAIRS.items()}


def tls_flags(setup: MemberSetup) -> list[str]:
    """List the member's flags that name a certificate, a key or a CA of a port with TLS."""
    pairs = key_flags(setup)
    authorities = (side.flag("trusted-ca-file") for side in _tls_ports(setup))
    return [flag for flag in (*pairs, *pairs.values(), *authorities) if flag in setup.flags]


def peer_client_flag(setup: MemberSetup) -> str:
    """Name the flag of the certificate that a member presents when it connects to a peer."""
    return "peer-client-cert-file" if "peer-client-cert-file" in setup.flags else "peer-cert-file"


def unloadable_files(member: MemberFacts) -> Iterator[Finding]:
    """Find the files that etcd cannot load. Even a running etcd reads certificate and key at each handshake."""
    setup = member.setup
    for side in _tls_ports(setup):
        for flag in map(side.flag, ("cert-file", "key-file")):
            if flag not in setup.flags:
                problem = f"{setup.place(side.listen)} has an https URL, but {setup.place(flag)} is not set"
                yield _cause(member, flag, problem, f"set {setup.place(flag)}", restart=True)
                break
    for flag in tls_flags(setup):
        if fault := _file_fault(member, flag):
            problem, fix = fault
            yield _cause(member, flag, f"{setup.file(flag)} {problem}", fix, restart=not member.runs)


def _file_fault(member: MemberFacts, flag: str) -> tuple[str, str] | None:
    """Say what is wrong with one file, and what helps."""
    setup = member.setup
    path = setup.flags[flag]
    state = member.host.files.get(path)
    certificate_flag = next((name for name, key in key_flags(setup).items() if key == flag), "")
    if state is None:
        return None
    if state.access == "missing":
        return "does not exist", f"put {path} back, or correct {setup.place(flag)}"
    if state.access == "denied":
        return "cannot be read by etcd's user", f"give that user access to {path} and to its folders"
    if member.observed.health.ok and member.has_started_with((path, setup.flags.get(certificate_flag, ""))):
        return None  # etcd works with this file, whatever we make of it
    # The path may be wrong, and name another key or certificate, which must not be overwritten.
    other_file = (
        f"correct {setup.place(flag)}; only if {path} is the right path, put the right file back there"
    )
    if not certificate_flag:  # the file is a certificate or a CA, not a key
        is_valid = path in member.bundles
        return None if is_valid else ("holds no valid certificate", other_file)
    if flag in member.key_fits and member.key_fits[flag] is None:
        return "holds no key that etcd can use without a password", other_file
    if member.key_fits.get(flag) is False:
        return (
            f"is not the key of {setup.file(certificate_flag)}",
            f"make {setup.flags[certificate_flag]} and {path} a pair again",
        )
    return None


def _cause(member: MemberFacts, flag: str, problem: str, fix: str, *, restart: bool) -> Finding:
    side = Port.PEER if flag.startswith("peer-") else Port.CLIENT
    failing_port = side if member.runs else Port.PEER  # a member that is down fails its peers too
    traits = Trait.CERTIFICATES | failing_port.trait
    if restart:
        traits |= Trait.NEEDS_RESTART
    if side is Port.CLIENT and not flag.endswith("ca-file"):
        traits |= Trait.BLOCKS_CLIENTS
    finding = Finding("needs-repair", problem, edit(member, fix), basis=Basis.CERTAIN).on(member.node)
    return at(member, member.setup.flags.get(flag, flag), finding, traits)
