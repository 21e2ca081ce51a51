"""Follow the program's advice word for word: run the first command that its last message names.

`follow(lab)` runs `status`, then the advised command, then what that one advises, until the cluster is healthy: every
member serves, `status` has no advice, and nothing is left to do. It fails with the whole transcript if it needs more than
three commands, if a command cannot be run as printed, or if a message names only commands that have run already.

Read-only commands (`logs`, `check`) are skipped if the same message names one that repairs. Pass the values of
placeholders as keywords: `follow(lab, FILE=path)`. Questions are answered with yes, or with the cluster's name. A shell
command runs on the host that its line names.
"""

import re
import shlex
import subprocess
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from etcdctl_remote.tasks import namespace
from tests import exit_codes

from . import drive

TASKS = {name for task, aliases in namespace.task_names.items() for name in (task, *aliases)}
READ_ONLY_TASKS = {
    "alarms.list",
    "audit",
    "backup.list",
    "certs.list",
    "check",
    "health",
    "logs",
    "may",
    "members",
    "plan",
    "status",
    "versions",
}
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
LOCAL_PREFIXES = ("ssh-keygen -R ", "ssh ")
"""Prefixes of the commands that run on the operator's computer."""
PLACEHOLDER = re.compile(r"\b(?!INPUT|OUTPUT|ACCEPT|CONT)[A-Z]{2,}\b")
LIMIT = 3
"""How many advised commands a repair may take."""
_HOW_TO_CONFIRM = re.compile(r"--confirm [\w-]+(?: --allow [\w-]+| --[a-z-]+)*")
_ASKS_TO_REPEAT = re.compile(r"\b(run|try)\b[^.;:]* (task|it|command) again\b|\b(rerun|retry)\b")
"""No code or command marks this advice, so the pattern takes its usual wordings."""


@dataclass(frozen=True)
class Command:
    """A command that a message has in backticks, and the host that its line names."""

    text: str
    host: str = ""

    @property
    def words(self) -> list[str]:
        return shlex.split(self.text)

    @property
    def is_read_only(self) -> bool:
        return self.words[0] in READ_ONLY_TASKS


@dataclass
class Transcript:
    """The commands that were run, and their output."""

    lab: Lab
    placeholders: dict[str, str]
    commands: list[str] = field(default_factory=list)
    succeeded: list[str] = field(default_factory=list)
    """The commands that succeeded. They are skipped when a message names them again."""
    outputs: list[str] = field(default_factory=list)

    def fail(self, why: str) -> AssertionError:
        return AssertionError("\n\n".join([why, *self.outputs]))


def commands_in(text: str) -> list[str]:
    """List what a message has in backticks."""
    return re.findall(r"`([^`]+)`", text)


def advice_with(status: Mapping[str, Any], code: str, *values: str) -> str:
    """Return the advice in the JSON of `status` that has this code and all these values, such as a node or a path."""
    coded = list(zip(status["advice_codes"], status["advice"], strict=True))
    matching = [
        line for its_code, line in coded if its_code == code and all(value in line for value in values)
    ]
    assert matching, f"no {code} with {values} in {coded}"
    return matching[0]


def follow(lab: Lab, *first: str, limit: int = LIMIT, **placeholder_values: object) -> list[str]:
    """Follow all advice, beginning with that of `status` or of a first command; return the commands that it took."""
    transcript = Transcript(lab, {name: str(value) for name, value in placeholder_values.items()})
    message = _run(transcript, Command(shlex.join(first))) if first else _current_advice(transcript)
    while message:
        command = next_command(message, lab, transcript.succeeded) or _command_to_repeat(transcript, message)
        if command is None:
            raise transcript.fail("the last message names no command that was not run yet")
        if len(transcript.commands) == limit:
            raise transcript.fail(f"not well after {limit} commands, and still told: {command.text}")
        transcript.commands.append(command.text)
        message = _run(transcript, command)
        if not message:
            transcript.succeeded.append(command.text)
            message = _current_advice(transcript)
    print(*transcript.outputs, sep="\n")  # shown if the test then fails
    return transcript.commands


def _command_to_repeat(transcript: Transcript, message: Iterable[str]) -> Command | None:
    """Return the previous command if the message says to run the task again."""
    again = any(map(_ASKS_TO_REPEAT.search, message))
    return Command(transcript.commands[-1]) if again and transcript.commands else None


def next_command(message: Iterable[str], lab: Lab, done: Collection[str] = ()) -> Command | None:
    """Pick the message's first command that changes something and has not run yet, or else its first read-only one."""
    names = [node.name for node in lab.nodes]
    candidates = [command for command in _commands(message, names) if command.text not in done]
    changing = [command for command in candidates if not command.is_read_only]
    return next(iter(changing or candidates), None)


def _commands(message: Iterable[str], nodes: list[str]) -> Iterator[Command]:
    for line in message:
        host = re.search(rf"\b({'|'.join(map(re.escape, nodes))})\b", line)
        for text in commands_in(line):
            first = text.split()[0]
            if first in TASKS or first in SHELL or text.startswith(LOCAL_PREFIXES):
                yield Command(text, host[1] if host else "")


def _current_advice(transcript: Transcript) -> list[str]:
    """Return the advice or error of `status`, `health` or `plan`; empty if the cluster is healthy."""
    done = drive.run(transcript.lab, "status", "-o", "json")
    transcript.outputs.append(f"$ status\n{done.out[done.out.find('advice') :]}{done.err}")
    if done.code:
        return error_lines(done)
    if advice := done.json()["advice"]:
        return list(advice)
    for task, next_task in (("health", "status"), ("plan", "deploy")):
        done = drive.run(transcript.lab, task)
        transcript.outputs.append(f"$ {task}\n{done.out}{done.err}")
        if done.code:
            return error_lines(done) if "error:" in done.err else [f"`{next_task}`"]
    return []


def _run(transcript: Transcript, command: Command) -> list[str]:
    """Run an advised command. Return the lines of its error; empty if it succeeded."""
    text = command.text
    for name, value in transcript.placeholders.items():
        text = re.sub(rf"\b{name}\b", lambda _, value=value: shlex.quote(value), text)
    if placeholders := PLACEHOLDER.findall(text):
        raise transcript.fail(f"nobody can type this: {command.text} ({', '.join(placeholders)})")
    words = shlex.split(text)
    if text.startswith(LOCAL_PREFIXES):
        return _run_locally(words)
    if words[0] not in TASKS:
        return _run_on_host(transcript, command.host, text)
    done = run_and_confirm(transcript.lab, *words)
    transcript.outputs.append(f"$ {text}\n{done.out}{done.err}")
    return error_lines(done) if done.code else []


def run_and_confirm(lab: Lab, *words: str, env: Mapping[str, str] | None = None) -> drive.Done:
    """Run an advised task, and agree to the plan that it shows."""
    assert {"--confirm", "--allow"}.isdisjoint(words), (
        f"the advice answers its own question: {shlex.join(words)}"
    )
    asks = any(flag.name == "yes" for flag in namespace[words[0]].get_arguments())
    agreeing = [*words, "-y"] if asks else words
    done = drive.run(lab, *agreeing, env=env)
    if flags := confirming_flags(done):
        return drive.run(lab, *agreeing, *flags, env=env)
    return done


def confirming_flags(done: drive.Done) -> list[str]:
    """Return the flags that a task without a terminal names in place of its question; none if it has not asked."""
    match = _HOW_TO_CONFIRM.search(done.err)
    return match[0].split() if match and done.code in (exit_codes.USAGE, exit_codes.REFUSED) else []


def _run_locally(words: list[str]) -> list[str]:
    """Run a command on this computer. An `ssh` login accepts the new host key and exits, as an operator would."""
    login = [words[0], "-o", "StrictHostKeyChecking=accept-new", *words[1:], "true"]
    done = subprocess.run(login if words[0] == "ssh" else words, capture_output=True, text=True, check=False)
    return [f"{shlex.join(words)}: {done.stderr}"] if done.returncode else []


def _run_on_host(transcript: Transcript, host: str, text: str) -> list[str]:
    if not host:
        raise transcript.fail(f"on which host? {text}")
    try:
        out = execute(transcript.lab.node(host), text)
    except Failed as error:
        raise transcript.fail(f"{host}: {text}: {error}") from error
    transcript.outputs.append(f"{host}$ {text}\n{out}")
    return []


def error_lines(done: drive.Done) -> list[str]:
    """Return the lines of the last error, with the hints (`→`) first, because an operator follows those."""
    text = done.err[done.err.rfind("error:") :] if "error:" in done.err else f"{done.out}{done.err}"
    lines = [line.strip() for line in text.splitlines()]
    hints = [line for line in lines if line.startswith("→")]
    return [*hints, *(line for line in lines if line not in hints)]
