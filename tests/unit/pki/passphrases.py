"""A stand-in for the operator who is asked for a passphrase."""

from dataclasses import dataclass, field

from etcdctl_remote.values.secret import Secret


@dataclass
class PassphraseTypist:
    """Gives the same passphrase at every prompt, and records the prompts."""

    passphrase: str = "correct horse"
    asked: list[str] = field(default_factory=list)

    def __call__(self, prompt: str) -> Secret:
        self.asked.append(prompt)
        return Secret(self.passphrase.encode())
