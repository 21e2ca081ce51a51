"""The consent of an operator who passes `--yes` and has no terminal."""

from __future__ import annotations

from etcdctl_remote.engine.session.consent import Consent
from etcdctl_remote.errors import UsageError
from etcdctl_remote.plan.step import Plan


class NoTerminal:
    """There is no terminal."""

    def confirm(self, question: str) -> bool:
        raise UsageError("there is nobody to ask")

    def typed(self, cluster: str, cost: str) -> bool:
        raise UsageError("there is nobody to ask")


def unattended_consent(shown: list[Plan], *, dry_run: bool = False, confirm: str = "") -> Consent:
    return Consent(shown.append, NoTerminal(), yes=True, dry_run=dry_run, cluster="demo", confirm=confirm)
