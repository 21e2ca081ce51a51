"""A stand-in for the operator who is asked for a passphrase."""

from __future__ import annotations

from dataclasses import dataclass, field

from etcdctl_remote.values.secret import Secret


@dataclass
class PassphraseTypist:
    """Types the same at every question, and counts them."""

    types: str = "correct horse"
    asked: list[str] = field(default_factory=list)

    def __call__(self, what: str) -> Secret:
        self.asked.append(what)
        return Secret(self.types.encode())
