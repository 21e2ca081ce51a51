"""Follow the program's advice word for word: run the first command that its last message names.

`follow(lab)` runs `status`, then the advised command, then what that one advises, until the cluster is healthy: every
member serves, `status` has no advice, and nothing is left to do. It fails with the whole transcript if it needs more than
three commands, if a command cannot be run as printed, or if a message names only commands that have run already.

Read-only commands (`logs`, `check`) are skipped if the same message names one that repairs. Pass the values of
placeholders as keywords: `follow(lab, FILE=path)`. Questions are answered with yes, or with the cluster's name. A shell
command runs on the host that its line names.
"""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from etcdctl_remote.errors import Failed
from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab
from etcdctl_remote.tasks import namespace

from . import drive

TASKS = {name for task, aliases in namespace.task_names.items() for name in (task, *aliases)}
LOOKING = {"alarms.list", "audit", "backup.list", "certs.list", "check", "health", "logs", "may", "members"}
LOOKING |= {"plan", "status", "versions"}
"""Tasks that change nothing."""
SHELL = frozenset(
    [
        "cp",
        "df",
        "getent",
        "iptables",
        "ls",
        "mkdir",
        "mount",
        "mv",
        "nft",
        "rm",
        "sed",
        "sudo",
        "systemctl",
        "tar",
    ]
)
OWN = ("ssh-keygen -R ", "ssh ")
"""Prefixes of the commands that run on the operator's computer."""
PLACEHOLDER = re.compile(r"\b(?!INPUT|OUTPUT|ACCEPT|CONT)[A-Z]{2,}\b")
LIMIT = 3
_HOW_TO_CONFIRM = re.compile(r"to confirm, give (--confirm \S+(?: --[a-z-]+)*)")


@dataclass(frozen=True)
class Command:
    """A command that a message has in backticks, and the host that its line names."""

    text: str
    host: str = ""

    @property
    def words(self) -> list[str]:
        return shlex.split(self.text)

    @property
    def looks(self) -> bool:
        return self.words[0] in LOOKING


@dataclass
class Transcript:
    """The commands that were run, and their output."""

    lab: Lab
    known: dict[str, str]
    commands: list[str] = field(default_factory=list)
    done: list[str] = field(default_factory=list)
    """The commands that succeeded. They are skipped when a message names them again."""
    said: list[str] = field(default_factory=list)

    def fail(self, why: str) -> AssertionError:
        return AssertionError("\n\n".join([why, *self.said]))


def follow(lab: Lab, *first: str, limit: int = LIMIT, **known: object) -> list[str]:
    """Follow all advice, beginning with that of `status` or of a first command; return the commands that it took."""
    talk = Transcript(lab, {name: str(value) for name, value in known.items()})
    message = _run(talk, Command(shlex.join(first))) if first else _look(talk)
    while message:
        command = next_command(message, lab, talk.done) or _again(talk, message)
        if command is None:
            raise talk.fail("the last message names no command that was not run yet")
        if len(talk.commands) == limit:
            raise talk.fail(f"not well after {limit} commands, and still told: {command.text}")
        talk.commands.append(command.text)
        message = _run(talk, command)
        if not message:
            talk.done.append(command.text)
            message = _look(talk)
    print(*talk.said, sep="\n")  # shown if the test then fails
    return talk.commands


def _again(talk: Transcript, message: Iterable[str]) -> Command | None:
    """Return the previous command if the message says to run the task again."""
    again = any("run the task again" in line for line in message)
    return Command(talk.commands[-1]) if again and talk.commands else None


def next_command(message: Iterable[str], lab: Lab, done: Collection[str] = ()) -> Command | None:
    """Pick the message's first command that changes something and has not run yet, or else its first read-only one."""
    names = [node.name for node in lab.nodes]
    found = [each for each in _commands(message, names) if each.text not in done]
    return next((each for each in found if not each.looks), found[0] if found else None)


def _commands(message: Iterable[str], nodes: list[str]) -> Iterator[Command]:
    for line in message:
        host = re.search(rf"\b({'|'.join(map(re.escape, nodes))})\b", line)
        for text in re.findall(r"`([^`]+)`", line):
            first = text.split()[0]
            if first in TASKS or first in SHELL or text.startswith(OWN):
                yield Command(text, host[1] if host else "")


def _look(talk: Transcript) -> list[str]:
    """Return the advice or error of `status`, `health` or `plan`; empty if the cluster is healthy."""
    done = drive.run(talk.lab, "status", "-o", "json")
    talk.said.append(f"$ status\n{done.out[done.out.find('advice') :]}{done.err}")
    if done.code:
        return error_lines(done)
    if advice := done.json()["advice"]:
        return list(advice)
    for task, fine in (("health", 0), ("plan", 0)):
        done = drive.run(talk.lab, task)
        talk.said.append(f"$ {task}\n{done.out}{done.err}")
        if done.code != fine:
            return (
                error_lines(done)
                if "error:" in done.err
                else [f"`{'deploy' if task == 'plan' else 'status'}`"]
            )
    return []


def _run(talk: Transcript, command: Command) -> list[str]:
    """Run an advised command. Return the lines of its error; empty if it succeeded."""
    text = command.text
    for name, value in talk.known.items():
        text = re.sub(rf"\b{name}\b", lambda _, value=value: shlex.quote(value), text)
    if left := PLACEHOLDER.findall(text):
        raise talk.fail(f"nobody can type this: {command.text} ({', '.join(left)})")
    words = shlex.split(text)
    if text.startswith(OWN):
        return _own(words)
    if words[0] not in TASKS:
        return _on_host(talk, command.host, text)
    done = answered(talk.lab, *words)
    talk.said.append(f"$ {text}\n{done.out}{done.err}")
    return error_lines(done) if done.code else []


def answered(lab: Lab, *words: str, env: Mapping[str, str] | None = None) -> drive.Done:
    """Run an advised task, and agree to the plan that it shows."""
    assert "--confirm" not in words, f"the advice answers its own question: {shlex.join(words)}"
    asks = any(flag.name == "yes" for flag in namespace[words[0]].get_arguments())
    agreeing = [*words, "-y"] if asks else words
    done = drive.run(lab, *agreeing, env=env)
    if flags := confirming_flags(done):
        return drive.run(lab, *agreeing, *flags, env=env)
    return done


def confirming_flags(done: drive.Done) -> list[str]:
    """Return the flags that a task without a terminal names in place of its question; none if it has not asked."""
    found = _HOW_TO_CONFIRM.search(done.err)
    return found[1].split() if found and done.code in (2, 4) else []


def _own(words: list[str]) -> list[str]:
    """Run a command on this computer. An `ssh` login accepts the new host key and exits, as an operator would."""
    login = [words[0], "-o", "StrictHostKeyChecking=accept-new", *words[1:], "true"]
    done = subprocess.run(login if words[0] == "ssh" else words, capture_output=True, text=True, check=False)
    return [f"{shlex.join(words)}: {done.stderr}"] if done.returncode else []


def _on_host(talk: Transcript, host: str, text: str) -> list[str]:
    if not host:
        raise talk.fail(f"on which host? {text}")
    try:
        out = execute(talk.lab.node(host), text)
    except Failed as error:
        raise talk.fail(f"{host}: {text}: {error}") from error
    talk.said.append(f"{host}$ {text}\n{out}")
    return []


def error_lines(done: drive.Done) -> list[str]:
    """Return the lines of the last error, with the hints (`→`) first, because an operator follows those."""
    text = done.err[done.err.rfind("error:") :] if "error:" in done.err else f"{done.out}{done.err}"
    lines = [line.strip() for line in text.splitlines()]
    ways = [line for line in lines if line.startswith("→")]
    return [*ways, *(line for line in lines if line not in ways)]
