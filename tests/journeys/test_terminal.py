"""An operator types `invoke deploy` at a terminal, in a checkout.

The SSH key has a passphrase, and sudo needs a password. `answers` pairs the pattern of each prompt with what is typed.
Each step returns what the terminal has shown.
"""

import re

import pytest

from etcdctl_remote.features.lab import access
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests import exit_codes
from tests.cluster import drive, terminal
from tests.cluster.terminal import PASSPHRASE

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

JOURNAL = "journalctl --sync; journalctl -q -o cat"
"""Prints the messages of the whole systemd journal."""
KEY_PROMPT = r"passphrase of \S+: "
SUDO_PROMPT = r"sudo password[^:\n]*: "
QUESTION = r"\[y/N\]: "


def test_passwords_are_asked_for_once_and_never_shown_or_stored(lab3: Lab) -> None:
    terminal.login(lab3, "admin", terminal.encrypted_key(lab3))
    password = access.give_password(lab3)
    shown = mistype_password(lab3)
    shown += decline_then_deploy(lab3, password)

    assert_not_leaked(lab3, shown, (PASSPHRASE, password, "not this one"))


def invoke(lab: Lab, *words: str, answers: terminal.Answers) -> drive.Done:
    """Run one task on a terminal, without an SSH agent."""
    return terminal.run(lab, *words, answers=answers, env={"SSH_AUTH_SOCK": ""}, program=drive.INVOKE)


def mistype_password(lab: Lab) -> str:
    """A wrong sudo password ends the run after one failed login in all, not one on each host."""
    done = invoke(lab, "deploy", answers=[(KEY_PROMPT, PASSPHRASE), (SUDO_PROMPT, "not this one")])
    assert done.code == exit_codes.UNREACHABLE, done  # the login failed
    failures_by_host = each(lab.nodes, lambda node: execute(node, f"{JOURNAL} -g 'auth.*failure' || true"))
    lines = [line for text in failures_by_host for line in text.splitlines()]
    assert sum("authentication failure" in line for line in lines) == 1
    return done.out


def decline_then_deploy(lab: Lab, password: str) -> str:
    """Answering no changes nothing, and answering yes deploys the cluster."""
    passwords = [(KEY_PROMPT, PASSPHRASE), (SUDO_PROMPT, password)]
    assert invoke(lab, "deploy", answers=[*passwords, (QUESTION, "n")]).code == exit_codes.REFUSED  # declined
    assert drive.start_counts(lab) == {"n1": 0, "n2": 0, "n3": 0}  # etcd was never started
    done = invoke(lab, "deploy", answers=[*passwords, (QUESTION, "y")])
    assert done.code == 0, done
    assert [len(re.findall(prompt, done.out)) for prompt in (KEY_PROMPT, SUDO_PROMPT)] == [1, 1]
    assert drive.start_counts(lab) == {"n1": 1, "n2": 1, "n3": 1}
    return done.out


def assert_not_leaked(lab: Lab, shown: str, secrets: tuple[str, ...]) -> None:
    """No password is on the screen, in a file of the laptop, or in a journal of a host."""
    files = [path for path in lab.state.rglob("*") if path.is_file() and path.suffix in (".jsonl", ".json")]
    assert files
    journals = [execute(node, JOURNAL) for node in lab.nodes]
    assert all("sudo" in journal for journal in journals)  # they do record sudo's calls
    texts = [shown, *(path.read_text() for path in files), *journals]
    assert not [text for text in texts for secret in secrets if secret in text]
