"""The tasks that show and change the etcd version."""

import functools

from invoke.context import Context

from ..engine.session.task_policy import TaskPolicy
from ..errors import UsageError
from ..values.ending import Ending
from .runner.flags import choose_inventory, command, helps
from .runner.running import ChangeFlags, changing, look, run_and_report, screen

SETTINGS = ("settings.",)
"""Another version may need other settings, so they change with it."""


@command
def versions(context: Context, inventory: str = "", output: str = "text") -> None:
    """Show the etcd versions in use, and known problems.

    Shows the version that each member runs, the version in the inventory, the
    newest known versions, the advisories that affect this cluster, and the
    upgrade that fixes them. Asks the release site whether newer patches exist,
    for at most 3 s. Changes nothing.

    Example: `etcdctl-remote versions`
    """
    from ..features.releases import newer_patches
    from ..features.releases.versions import look_up_versions
    from ..features.releases.views import versions_document, versions_table

    report, release = look(
        "versions", lambda session: (look_up_versions(session), session.cluster.release), inventory, output
    )
    published = (
        newer_patches.PublishedPatches(url="")  # a distribution's packages have no release site to ask
        if release.from_distribution
        else newer_patches.ask(release, in_use=report.unlisted)  # those newer than this program knows
    )
    screen(output).result(versions_table(report, published), versions_document(report, published))


@changing
@helps(
    to="the version to upgrade to, X.Y.Z (required)",
    pause="stop after each member; run the same command again to continue",
)
def upgrade(context: Context, flags: ChangeFlags, to: str = "", pause: bool = False) -> None:
    """Upgrade etcd to a newer version.

    Takes a backup, then upgrades one member at a time, through every
    intermediate version that etcd needs. Updates `version` in the inventory.
    A member that does not start is rolled back, as long as etcd allows it.
    With one or two members, or for a version with serious known bugs, you must
    type the cluster's name.

    Example: `etcdctl-remote upgrade --to 3.6.18`
    """
    from ..desired.inventory.reader import load
    from ..features.releases.upgrade import UpgradeRequest
    from ..features.releases.upgrade import upgrade as operation
    from ..features.releases.upgrade_path import parse_upgrade_target

    if not to:
        raise UsageError(
            "upgrade needs a version",
            "give --to X.Y.Z; `versions` lists the newest patch of each minor version",
        )
    target = parse_upgrade_target(to)
    load(choose_inventory(flags.inventory))  # refuses an invalid inventory
    upgrade_members = functools.partial(operation, request=UpgradeRequest(target, pause))
    policy = TaskPolicy("upgrade", named_for=SETTINGS, clients=None, ending=Ending.of("upgrade", to=to))
    run_and_report(policy, upgrade_members, flags, "done", journal_flags={"to": to, "pause": pause})


@changing
@helps(to="the previous minor version, X.Y, or a patch of it or of the current one, X.Y.Z (required)")
def downgrade(context: Context, flags: ChangeFlags, to: str = "") -> None:
    """Downgrade etcd to an older version.

    Goes back one minor version (3.7 to 3.6, or 3.6 to 3.5), or to an older
    patch. Takes a backup, then restarts one member at a time. Updates
    `version` in the inventory. Features of the newer minor version stop
    working before the first restart.

    Example: `etcdctl-remote downgrade --to 3.5`
    """
    from ..features.releases.downgrade import downgrade as operation
    from ..features.releases.upgrade_path import parse_downgrade_target, parse_upgrade_target

    if not to:
        raise UsageError("downgrade needs a version", "give --to X.Y, or --to X.Y.Z for an older patch")
    is_exact = to.count(".") == 2  # X.Y.Z, which is parsed like an upgrade's target; otherwise X.Y
    target = parse_upgrade_target(to) if is_exact else parse_downgrade_target(to)
    downgrade_members = functools.partial(operation, newest=target, exact=is_exact)
    policy = TaskPolicy("downgrade", named_for=SETTINGS, clients=None, ending=Ending.of("downgrade", to=to))
    run_and_report(policy, downgrade_members, flags, "done. Next: `backup`", journal_flags={"to": to})
