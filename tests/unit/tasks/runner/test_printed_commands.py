"""Every command in every message runs as printed, and on the cluster that the message is about.

The test collects the commands from the strings and the fixes in the source, fills in sample values, and runs each task up
to the point where it would contact a host. Exit code 2 then means that the command is wrong.
"""

import ast
import json
import re
import shlex
from functools import cache
from pathlib import Path

import pyrage
import pytest
from invoke.context import Context
from invoke.exceptions import Exit
from invoke.parser import Parser

from etcdctl_remote.console.terminal.commands import Commands
from etcdctl_remote.errors import Unreachable
from etcdctl_remote.features.backups import fetch
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.tasks import lab, namespace
from etcdctl_remote.tasks.command_line.rewriting import rewrite_words
from etcdctl_remote.tasks.runner import open_session
from etcdctl_remote.values.commands import TaskCall
from tests import exit_codes
from tests.unit import program
from tests.unit.syntax import find_all, tree_of

# Invoke's parser for each task.
CONTEXTS = {name: each for each in namespace.to_contexts() for name in (each.name, *each.aliases)}
TASKS = set(CONTEXTS)
VALUE = "…"
"""Stands for what a message fills in."""
# A valid value for each flag.
SAMPLES = {
    "--budget": "30",
    "--cluster": "demo",
    "--crl": "inventory.yaml",
    "--date": "20261121T062927",
    "--free": "25",
    "--prefix": "/app/",
    "--from": "inventory.yaml",
    "--identity": "inventory.yaml",
    "--import": "inventory.yaml,inventory.yaml",
    "--keep": "7",
    "--key": "/app/config",
    "--metrics": "etcd.prom",
    "--name": "n2",
    "--namespace": "shop",
    "--node": "n2",
    "--older-than": "24h",
    "--out": "folder",
    "--revision": "7",
    "--serial": "1f",
    "--to": "3.6.14",
    "--with": "n3",
    "--within": "30d",
    "-c": "get key",
    "-i": "inventory.yaml",
}
# The values that differ for one task, by the word before them.
OWN_SAMPLES = {
    "init": {"--node": "n1=10.0.0.1", "-i": "new.yaml", "--inventory": "new.yaml"},
    "adopt": {"--host": "n1", "-i": "new.yaml", "demo": "--host=n1"},
    "attach": {
        "-i": "new.yaml",
        "demo": "--host=n1",
        "--data-dir": "/var/lib/etcd",
        "--endpoint": "https://127.0.0.1:2379",
        "--host": "n1",
        "--key": "inventory.yaml",
        "--known-hosts": "inventory.yaml",
        "--root-password": "ask",
        "--run-by": "etcd.service",
        "--user": "ops",
    },
    "move-leader": {"--to": "n2"},
    "certs.issue": {"--name": "billing"},
}
# The tasks that `run(…)` can get where it does not write one out, by its argument.
COMPUTED_TASKS = {
    "data_loss.task_to_join(host)": ("add-node", "replace-node"),
    "mending_task(cluster)": ("deploy", "backup.schedule"),
    "note.task": ("recover",),  # only its note has a source that is a node
}
RECIPIENT = pyrage.x25519.Identity.generate().to_public()
INVENTORY = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 10.0.0.1, n2: 10.0.0.2, n3: 10.0.0.3}\n'


def texts(source):
    """Yield the line and text of each string in a module, except docstrings. An f-string is one text."""
    tree = tree_of(source)
    docstrings = {id(node.value) for node in find_all(tree, ast.Expr)}
    skipped = docstrings | {id(part) for node in find_all(tree, ast.JoinedStr) for part in node.values}
    for node in find_all(tree, ast.JoinedStr, ast.Constant):
        if isinstance(node, ast.JoinedStr):
            yield node.lineno, "".join(p.value if isinstance(p, ast.Constant) else VALUE for p in node.values)
        elif isinstance(node.value, str) and id(node) not in skipped:
            yield node.lineno, re.sub(r"\{\w*\}", VALUE, node.value)


@cache
def sources():
    paths = sorted((program.ROOT / "etcdctl_remote").rglob("*.py"))
    return {path.relative_to(program.ROOT): path.read_text("utf-8") for path in paths}


@cache
def messages():
    """List the place, as FILE:LINE, and the text of every string in the source."""
    return [(f"{path}:{line}", text) for path, source in sources().items() for line, text in texts(source)]


def fix_calls(source):
    """Yield each call of `run` or `see` of `values/fix.py` in a module."""
    tree = tree_of(source)
    imports = (node for node in find_all(tree, ast.ImportFrom) if (node.module or "").split(".")[-1] == "fix")
    names = {
        alias.asname or alias.name for node in imports for alias in node.names if alias.name in ("run", "see")
    }
    yield from (
        call for call in find_all(tree, ast.Call) if isinstance(call.func, ast.Name) and call.func.id in names
    )


def commands_of(call):
    """Yield the command of a `run(…)` or `see(…)` for each task that it can name, with `…` for a computed value."""
    (task,) = call.args
    tasks = [task.value] if isinstance(task, ast.Constant) else COMPUTED_TASKS[ast.unparse(task)]
    flags = {
        flag.arg: flag.value.value if isinstance(flag.value, ast.Constant) else VALUE
        for flag in call.keywords
    }
    for name in tasks:
        yield re.sub(r"\{\w*\}", VALUE, str(TaskCall.of(name, **flags)))


def commands_in_fixes():
    """Yield the place and the text of each command that is a step of a fix."""
    for path, source in sources().items():
        for call in fix_calls(source):
            yield from ((f"{path}:{call.lineno}", command) for command in commands_of(call))


def printed_commands():
    """Map each command to its places in the source. It is in a fix, in backticks, or a string that is quoted later."""
    places = {}
    for place, command in commands_in_fixes():
        places.setdefault(command, []).append(place)
    for place, text in messages():
        # A string that is nothing but a command with flags, such as `restore --undo`.
        whole = [text] if re.fullmatch(r"[a-z.-]+ --[^`,:]*", text) else []
        for span in (*re.findall(r"`([^`]+)`", text), *whole):
            task, *rest = span.split() or [""]
            # Our task `etcdctl` takes only flags, and etcd's program a subcommand.
            is_etcds_program = task == "etcdctl" and not "".join(rest).startswith("-")
            if task in TASKS and not is_etcds_program:
                places.setdefault(span, []).append(place)
    return places


def with_sample_values(command):
    """Put a sample in place of each value that the message or the operator fills in, such as `…` or NAME.

    The word before it chooses the sample. If that word has none, the placeholder stands for more nodes of `init`.
    """
    task, *words = shlex.split(command)
    samples = SAMPLES | OWN_SAMPLES.get(task, {})
    for number, word in enumerate(words):
        is_placeholder = VALUE in word or word.isupper()
        if number and is_placeholder:
            words[number] = samples.get(words[number - 1], "--node=n1=10.0.0.1")
    if command == f"help {VALUE}":
        return ["help"]
    return rewrite_words([task, *words])


@pytest.fixture
def offline(tmp_path, monkeypatch):
    """Write an inventory into the current folder, and make tasks exit 3 once their arguments are accepted."""

    def end(*_, **__):
        raise Unreachable("the arguments were accepted")

    monkeypatch.chdir(tmp_path)
    Path("inventory.yaml").write_text(f"{INVENTORY}backup: {{encrypt: [{RECIPIENT}]}}\n")
    for module, name in (
        (open_session, "_record_run"),
        (Fleet, "connect"),
        (fetch, "locate_backup"),
        (lab, "_import_lab"),
    ):
        monkeypatch.setattr(module, name, end)


def exit_code(words):
    """Parse a command line, run its task, and return the exit code."""
    (call,) = Parser([CONTEXTS[words[0]]]).parse_argv(words)
    try:
        namespace[call.name](Context(), **call.as_kwargs)
    except Exit as ended:
        return ended.code
    return 0


@pytest.mark.usefixtures("offline")
def test_every_printed_command_passes_the_parser_and_its_tasks_checks(capsys):
    commands = printed_commands()
    wrong = []
    assert {"deploy", f"replace-node --name {VALUE}", "restore --from latest"} <= commands.keys()
    for command, places in commands.items():
        try:
            words = with_sample_values(command)
            writes_inventory = words[0] == "init" or "--cluster" in words
            if writes_inventory and "new.yaml" not in words:
                words += ["-i", "new.yaml"]
            complaint = capsys.readouterr().err if exit_code(words) == exit_codes.USAGE else ""
        except Exception as error:
            complaint = repr(error)
        if complaint:
            wrong.append(f"`{command}` ({' '.join(places)}): {complaint.strip()}")
        capsys.readouterr()
        Path("new.yaml").unlink(missing_ok=True)
    assert not wrong, "\n".join(wrong)


def test_the_commands_of_a_fix_are_collected_with_their_flags():
    source = (
        "from ..values.fix import run, see\n"
        'run("restore", from_=copy.name, foreign=True).then(see("logs", level="warn"))\n'
        'host.run("uptime")'
    )
    commands = {command for call in fix_calls(source) for command in commands_of(call)}
    assert commands == {f"restore --from '{VALUE}' --foreign", "logs --level warn"}
    assert "rotate-certs --ca" in {command for _, command in commands_in_fixes()}


@pytest.mark.usefixtures("offline")
def test_command_without_its_required_flag_exits_2():
    assert exit_code(["compact"]) == exit_codes.USAGE
    # With the flag, its arguments are accepted.
    assert exit_code(["compact", "--older-than", "24h"]) == exit_codes.UNREACHABLE


def test_only_the_question_and_the_flag_help_mention_confirm():
    """People type advice as printed. With --confirm, the plan and its warnings would scroll by unread."""
    naming = {place.partition(":")[0] for place, text in messages() if "--confirm" in text}
    assert naming == {
        "etcdctl_remote/engine/session/consent.py",
        "etcdctl_remote/tasks/runner/flags.py",
        "etcdctl_remote/tasks/whole_line/doubts.py",  # takes the flag out of the line that it suggests
    }
    answers = {"--confirm", "--yes", "-y"}
    assert [command for command in printed_commands() if answers & set(command.split())] == []
    assert [task for task in TASKS if "--confirm" in namespace[task].__doc__] == []


def test_no_message_has_a_command_outside_backticks():
    """A command outside backticks would get no inventory flag, and would not be tested."""
    names = "|".join(map(re.escape, TASKS))
    # Matches `TASK --flag`, `run TASK` or `use TASK` at the end of a phrase, and `deploy again`.
    # The line of a fix for a host's shell gets its backticks later.
    bare = re.compile(
        rf"(?<!systemctl)[ (]({names}) --[a-z]|\b(?:run|use) ({names})(?: and|[,.;]|$)|\bdeploy again\b"
    )
    bare_commands = [
        f"{place}: {text}" for place, text in messages() if bare.search(re.sub("`[^`]*`", "", text))
    ]
    assert not bare_commands, "\n".join(bare_commands)


# Adds this flag to each of our commands in a message.
STAGING = Commands(" -i staging.yaml", lambda task: task in TASKS)


@pytest.mark.parametrize(
    ("written", "printed"),
    [
        ("run `start`", "run `start -i staging.yaml`"),
        ("`stop`, then `restore --from latest`.", "`stop -i staging.yaml`, then `restore --from latest -i staging.yaml`."),
        ("`etcdctl -c 'alarm list'`", "`etcdctl -c 'alarm list' -i staging.yaml`"),
        ("a stray ` and `start`", "a stray ` and `start -i staging.yaml`"),
        # A command that was coloured and wrapped.
        ("`logs\x1b[0m\n   \x1b[31m--node n2`", "`logs\x1b[0m\n   \x1b[31m--node n2 -i staging.yaml`"),
    ],
)  # fmt: skip
def test_printed_command_gets_the_inventory_flag(written, printed):
    assert STAGING.with_inventory(written) == printed


@pytest.mark.parametrize(
    "text",
    ["`deploy -i lab.yaml`", "`sudo systemctl start etcd`", "`etcdctl endpoint health`", "`nodes`", "start"],
)
def test_other_text_stays_as_it_is(text):
    assert STAGING.with_inventory(text) == text


@pytest.mark.parametrize(
    ("words", "env", "flag"),
    [
        ((), {}, ""),
        (("-i", "./inventory.yaml"), {}, ""),
        (("-i", "my staging.yaml"), {}, " -i 'my staging.yaml'"),
        ((), {"ETCDCTLREMOTE_INVENTORY": "my staging.yaml"}, " -i 'my staging.yaml'"),
        (("-i", "inventory.yaml"), {"ETCDCTLREMOTE_INVENTORY": "my staging.yaml"}, " -i inventory.yaml"),
    ],
)
def test_advice_names_any_inventory_but_the_default(tmp_path, words, env, flag):
    for name in ("inventory.yaml", "my staging.yaml"):
        (tmp_path / name).write_text(INVENTORY)
    process = program.run("certs.restore", "-o", "json", *words, folder=tmp_path, env=env)
    assert f"`certs.restore --from-hosts{flag}`" in process.stderr
    assert f"`certs.restore --from-hosts{flag}`" in json.loads(process.stdout)["hint"]


def test_a_key_of_the_inventory_is_not_taken_for_a_task(tmp_path):
    (tmp_path / "staging.yaml").write_text(f"{INVENTORY}bakup: {{}}\n")
    process = program.run("certs.export", "--name", "a", "--out", "a", "-i", "staging.yaml", folder=tmp_path)
    assert "did you mean `backup`" in process.stderr  # without `-i staging.yaml`
