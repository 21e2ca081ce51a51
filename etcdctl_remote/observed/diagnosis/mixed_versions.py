"""Members on several versions, and a downgrade in progress. Pure."""

from collections.abc import Collection, Iterator

from ...desired.inventory.model import Version
from ...values.finding import Finding
from ...values.fix import Fix, run
from ..state import ClusterState


def downgrade_target(state: ClusterState) -> str:
    """Return the target of the downgrade that any member reports; empty if there is none."""
    return max((endpoint.downgrade for endpoint in state.endpoints.values()), default="")


def line_of(version: str) -> str:
    """Return the minor version, `3.6` for 3.6.14."""
    return version.rpartition(".")[0]


def advise_one_version(running: Collection[Version], desired: Version) -> Fix:
    """Name both `upgrade` and `downgrade`: we cannot see which of the two was interrupted and left the versions mixed."""
    low = min(running)
    high = max(running)
    lower = low if low.minor_version == high.minor_version else low.minor_version
    either = run("upgrade", to=str(max(high, desired))).or_else(run("downgrade", to=str(lower)))
    return either.remark("to bring all members to one version")


def downgrade_notes(state: ClusterState) -> Iterator[Finding]:
    """Report a downgrade in progress. An upgrade to 3.7 also starts one to 3.5, to make members write a snapshot."""
    endpoints = state.endpoints.values()
    for target in sorted({endpoint.downgrade for endpoint in endpoints} - {""}):
        minor = target.rpartition(".")[0]  # 3.5 of 3.5.0
        newest = max((endpoint.version for endpoint in endpoints), key=version_key)
        begun = any(endpoint.version.startswith(f"{minor}.") for endpoint in endpoints)
        may_be_upgrade = minor == "3.5" and not begun
        other_origin = ", or was left over by an interrupted upgrade to 3.7" if may_be_upgrade else ""
        fix = (
            run("upgrade", to=newest)
            .remark("to cancel it")
            .or_else(run("downgrade", to=minor).remark("to continue it"))
        )
        yield Finding("downgrade-unfinished", f"a downgrade to {minor} is in progress{other_origin}", fix)


def version_key(version: str) -> tuple[int, ...]:
    """Return a key that orders versions as numbers; 3.7.0-rc.1 counts as 3.7.0."""
    try:
        parsed = Version.parse_leading(version)
    except ValueError:
        return ()
    return parsed.major, parsed.minor, parsed.patch
