"""The consent of an operator who passes `--yes` and has no terminal."""

from dataclasses import dataclass, replace

from etcdctl_remote import errors
from etcdctl_remote.engine.session.consent import Consent
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.tasks.runner.allow import parse_allowed


class NoTerminal:
    """Raises an error at every question, because there is no terminal."""

    present = False

    def confirm(self, question: str) -> bool:
        raise errors.NoTerminal("there is nobody to ask")

    def confirm_by_name(self, cluster: str, cost: str) -> bool:
        raise errors.NoTerminal("there is nobody to ask")


@dataclass
class Person:
    """Gives the same answer to every question."""

    agrees: bool = True
    present = True

    def confirm(self, question: str) -> bool:
        return self.agrees

    def confirm_by_name(self, cluster: str, cost: str) -> bool:
        return self.agrees


def unattended_consent(
    shown: list[Plan], *, dry_run: bool = False, confirm: str = "", allow: str = ""
) -> Consent:
    """`allow` has the codes of `--allow`, with spaces between them."""
    consent = Consent(shown.append, NoTerminal(), yes=True, dry_run=dry_run, cluster="demo")
    return replace(consent, confirm=confirm, allowed=parse_allowed(allow.split()))
