"""An operator types `invoke deploy` at a terminal, in a checkout."""

from __future__ import annotations

import pytest

from etcdctl_remote.lab import access
from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab, each
from tests.cluster import drive, terminal
from tests.cluster.terminal import PASSPHRASE

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

JOURNAL = "journalctl --sync; journalctl -q -o cat"
"""Prints the messages of the whole systemd journal."""
KEY = r"passphrase of \S+: "
SUDO = r"sudo password[^:\n]*: "
QUESTION = r"Run this plan\? \[y/N\]: "


def test_passwords_are_asked_for_once_and_never_shown_or_stored(lab3: Lab) -> None:
    terminal.login(lab3, "admin", terminal.encrypted(lab3))
    password = access.give_password(lab3)
    drive.fails(lab3, 3, "passphrase", "ssh-add")
    shown = mistyped(lab3) + deployed(lab3, password) + rotated(lab3, password)
    nowhere(lab3, shown, (PASSPHRASE, password, "not this one"))


def invoke(lab: Lab, *words: str, answers: terminal.Answers) -> drive.Done:
    """Run one task on a terminal, without an SSH agent."""
    return terminal.run(lab, *words, answers=answers, env={"SSH_AUTH_SOCK": ""}, program=drive.INVOKE)


def mistyped(lab: Lab) -> str:
    """A wrong sudo password ends the run after one failed login in all, not one on each host."""
    done = invoke(lab, "deploy", answers=[(KEY, PASSPHRASE), (SUDO, "not this one")])
    assert done.code == 3, done
    assert "retype the password" in done.out
    tries = each(lab.nodes, lambda node: execute(node, f"{JOURNAL} -g 'auth.*failure' || true"))
    assert sum("authentication failure" in line for text in tries for line in text.splitlines()) == 1
    return done.out


def deployed(lab: Lab, password: str) -> str:
    """Answering no changes nothing, and answering yes deploys the cluster."""
    known = [(KEY, PASSPHRASE), (SUDO, password)]
    assert invoke(lab, "deploy", answers=[*known, (QUESTION, "n")]).code == 4
    assert drive.started(lab) == {"n1": 0, "n2": 0, "n3": 0}
    done = invoke(lab, "deploy", answers=[*known, (QUESTION, "y")])
    assert done.code == 0, done
    assert (done.out.count("passphrase of"), done.out.count("sudo password")) == (1, 1)
    health = invoke(lab, "health", answers=known)
    assert health.out.count("is healthy") == 3, health
    return done.out + health.out


def rotated(lab: Lab, password: str) -> str:
    """`rotate-certs` reports that no certificate is due."""
    done = invoke(lab, "rotate-certs", answers=[(KEY, PASSPHRASE), (SUDO, password)])
    assert (done.code, "nothing to do" in done.out) == (0, True), done
    return done.out


def nowhere(lab: Lab, shown: str, secrets: tuple[str, ...]) -> None:
    """No password is on the screen, in a file of the laptop, or in a journal of a host."""
    kept = [path for path in lab.state.rglob("*") if path.is_file() and path.suffix in (".jsonl", ".json")]
    assert kept
    journals = [execute(node, JOURNAL) for node in lab.nodes]
    assert all("sudo" in journal for journal in journals)
    texts = [shown, *(path.read_text() for path in kept), *journals]
    assert not [text for text in texts for secret in secrets if secret in text]
