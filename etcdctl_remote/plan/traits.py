"""What a step may say of itself, by its base classes. So shared code can guard a feature's step without knowing it."""


class OnAnyMember:
    """Concerns the whole cluster. Its host is whichever member can do it by then."""


class ShowsDiff:
    """Has a text for `--diff`: a unified diff of files. It is never written to the journal."""

    diff: str


class ShowsList(ShowsDiff):
    """Its `diff` is a plain list, of keys or of a command's lines."""


class StartsOurUnit:
    """Starts etcd from our unit."""


class InstallsOurUnit:
    """Has systemd load our unit as the inventory wants it."""


class RebootsHost(StartsOurUnit):
    """Ends all connections to its host, which then boots."""


class TakesOverMember(InstallsOurUnit, StartsOurUnit):
    """Restarts a member that another tool has run, and that the session has not observed."""


class GivesUpHost:
    """Ends our care of its host, whose member is another tool's again."""


def diff_of(step: object) -> str:
    return step.diff if isinstance(step, ShowsDiff) else ""
