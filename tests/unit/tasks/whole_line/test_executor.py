"""The whole line is read before the first task runs. Calls of the real tasks are recorded, not run.

Invoke runs several tasks from one line, and each flag belongs only to the task before it. So in
`restart health -i staging.yaml`, the restart hits the default inventory. Such a line is *doubtful*: a person is asked
before it runs, and a script is refused.
"""

import io
import json
import os
import re
import shlex
import shutil
import sys
from dataclasses import dataclass
from itertools import pairwise

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from invoke.collection import Collection
from invoke.executor import Executor
from invoke.program import Program

from etcdctl_remote.program import EtcdctlRemote
from etcdctl_remote.tasks.collection import all_tasks
from etcdctl_remote.tasks.runner.flags import ShortFlagTask
from etcdctl_remote.tasks.runner.inventory_choice import ENVIRONMENT, FORMER_ENVIRONMENT
from etcdctl_remote.tasks.whole_line.calls import task_of
from tests import exit_codes
from tests.cluster.screen import screen
from tests.unit.program import CHECKOUT, LOADED, run

INVOKE = CHECKOUT[:3]  # `python -m invoke`, which finds the tasks.py of the current folder
QUESTION = "Run the line as you typed it? [y/N]"
REFUSAL = "error: this line may not do what you meant; nothing was run"
# Invoke's parser for each task.
CONTEXTS = {name: each for each in all_tasks().to_contexts() for name in (each.name, *each.aliases)}
NAMES = {id(all_tasks()[name]): name for name in all_tasks().task_names}
READ_ONLY_TASKS = {
    "health", "status", "may", "logs", "audit", "check", "plan", "overview", "diagnose", "usage", "compare",
    "members", "versions", "help", "completion", "backup.list", "certs", "certs.list", "alarms", "alarms.list",
    "lab.list",
}  # fmt: skip
# The tasks about which the task `may` can be asked.
ACTS = {"restart", "stop", "promote", "move-leader", "remove-node", "defrag"}


class Terminal(io.StringIO):
    def isatty(self):
        return True


@dataclass
class Outcome:
    ran: list[tuple[str, dict]]  # the name and the flags of each task that was called
    code: int
    stderr: str

    @property
    def names(self):
        return [name for name, _ in self.ran]

    @property
    def meant(self):
        """The line that the program suggests, without the program's name."""
        return " ".join(re.search(r"You probably meant:\s+`\S+ ([^`]*)`", self.stderr)[1].split())

    @property
    def as_typed(self):
        """The commands that the program offers a script that meant its line, without the program's name."""
        commands = re.search(r"a command of its own:\s+`([^`]*)`", self.stderr)[1]
        return [command.split(maxsplit=1)[1] for command in commands.split(" && ")]


@pytest.fixture
def folder(tmp_path, monkeypatch):
    for file, cluster in (("inventory.yaml", "prod"), ("staging.yaml", "staging"), ("test.yaml", "test")):
        (tmp_path / file).write_text(f'cluster: {cluster}\nversion: "3.6.18"\nnodes: {{n1: 10.0.0.11}}\n')
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv(ENVIRONMENT, raising=False)
    monkeypatch.delenv(FORMER_ENVIRONMENT, raising=False)
    return tmp_path


def run_line(line, answer=None, *, plain_invoke=False):
    """Run a command line without a terminal or, with `answer`, on a terminal where the user types that answer."""
    ran = []
    stream = io.StringIO if answer is None else Terminal
    stderr = stream()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            ShortFlagTask, "__call__", lambda task, _, **flags: ran.append((NAMES[id(task)], flags))
        )
        patch.setattr(sys, "stdin", stream(f"{answer}\n"))
        patch.setattr(sys, "stderr", stderr)
        # Invoke changes it; this restores it.
        patch.setattr(sys, "dont_write_bytecode", sys.dont_write_bytecode)
        patch.setattr(os, "getpgrp", os.getpid)  # a typed command leads its process group
        program = EtcdctlRemote(namespace=Collection())
        if plain_invoke:
            program = Program(namespace=all_tasks(), executor_class=PlainExecutor)
        try:
            program.run(["etcdctl-remote", *shlex.split(line)])
        except SystemExit as stop:
            return Outcome(ran, stop.code, stderr.getvalue())
    return Outcome(ran, 0, stderr.getvalue())


class PlainExecutor(Executor):
    """Invoke's unmodified executor."""


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("restart -y health -i staging.yaml", "restart -y -i staging.yaml health -i staging.yaml"),
        ("deploy health -i staging.yaml", "deploy -i staging.yaml health -i staging.yaml"),
        ("deploy -i staging.yaml health", "deploy -i staging.yaml health -i staging.yaml"),
        (
            "stop --confirm prod plan -i staging.yaml start health -i test.yaml",
            "stop -i staging.yaml plan -i staging.yaml start -i test.yaml health -i test.yaml",
        ),
        ("start --confirm prod --allow locks-out deploy -n", "start -n deploy -n"),
        ("etcdctl -c 'del a' plan -i test.yaml", "etcdctl -c 'del a' -i test.yaml plan -i test.yaml"),
        ("restart -y help", "help --topic restart"),
        ("restart -y help restore", "help --topic restore"),
        ("restart -y deploy -n", "restart -y -n deploy -n"),
        ("backup.verify --all deploy -n", "deploy -n"),
        ("backup.verify overview deploy -n", "deploy -n"),
        ("certs backup", "certs.backup"),
        ("certs -i test.yaml restore --from ca.age", "certs.restore -i test.yaml --from ca.age"),
        ("may --node n1 restart", "may --act restart --node n1"),
        ("may --node n1 defrag -y -i test.yaml", "may --act defragment -i test.yaml --node n1"),
        ("may --act restart --node n1 stop", "may --act restart --node n1"),
    ],
)
def test_a_person_and_a_script_get_the_line_that_was_meant_and_nothing_runs(folder, typed, meant):
    person = run_line(typed, answer="n")
    assert (person.ran, person.code, person.meant) == ([], exit_codes.REFUSED, meant)
    script = run_line(typed)
    assert (script.ran, script.code, script.meant) == ([], exit_codes.USAGE, meant)


def test_a_script_is_told_how_to_write_what_it_typed(folder):
    outcome = run_line("deploy --confirm prod health -i staging.yaml")
    assert outcome.as_typed == ["deploy --confirm prod", "health -i staging.yaml"]
    assert run_line("deploy -y -i inventory.yaml health -i staging.yaml").names == ["deploy", "health"]


@pytest.mark.parametrize("answer", [None, "y"], ids=["script", "person"])
@pytest.mark.parametrize(
    ("later_task", "error"),
    [
        ("health -i ''", "--inventory was given an empty value"),
        ("restart --node n1 --node ''", "--node was given an empty value"),
        ("restart --confirm prod --allow everything", "--allow everything: no danger"),
        ("logs --lines many", "--lines many: must be a whole number"),
        ("health -o xml", "--output xml: unknown format"),
    ],
)
def test_a_bad_value_in_a_later_task_stops_the_line_before_its_first(folder, later_task, error, answer):
    outcome = run_line(f"deploy -y {later_task}", answer)
    assert (outcome.ran, outcome.code) == ([], exit_codes.USAGE)
    assert error in outcome.stderr


def test_an_empty_variable_stops_the_line_if_any_task_lacks_its_own_inventory(folder, monkeypatch):
    monkeypatch.setenv(ENVIRONMENT, "")
    outcome = run_line("deploy -y -i inventory.yaml health")
    assert (outcome.ran, outcome.code) == ([], exit_codes.USAGE)
    assert run_line("deploy -y -i test.yaml health -i test.yaml").names == ["deploy", "health"]


@pytest.mark.slow
@pytest.mark.parametrize("program", [LOADED, CHECKOUT], ids=["installed", "invoke"])
@pytest.mark.parametrize(
    "line",
    [
        "{task} -i ''",
        "{task} -i=",
        "{task} --inventory ''",
        "{task} --inventory=",
        "-i '' {task}",
        "--inventory= {task}",
        "{task} audit -i ''",
        "{task} audit -i staging.yaml",
    ],
)
def test_an_empty_or_doubtful_inventory_exits_2_with_a_json_error(folder, program, line):
    words = shlex.split(line.format(task="monitoring --out files -o json"))
    process = run(*words, folder=folder, program=program)
    assert (process.returncode, json.loads(process.stdout)["error_code"]) == (exit_codes.USAGE, "usage")
    assert not (folder / "files").exists()


def test_the_question_names_the_cluster_of_each_task(folder):
    text = run_line("restart -y health -i staging.yaml", answer="").stderr
    assert "1. `restart -y` acts on the cluster prod (inventory.yaml)" in text
    assert "2. `health -i staging.yaml` only reads the cluster staging (staging.yaml)" in text


@pytest.mark.parametrize(
    "line",
    [
        "deploy -y health",
        "deploy -y health -i ./inventory.yaml",
        "deploy -y -i staging.yaml health -i test.yaml",
        "deploy -n health -i staging.yaml",
        "status health -i staging.yaml",
        "certs.list backup",
        "--dry restart deploy -n",
    ],
)
def test_a_plain_chain_asks_nothing(folder, line):
    outcome = run_line(line, answer="n")
    assert (len(outcome.ran), outcome.stderr) == (2, "")


def test_the_environment_decides_which_inventory_is_the_default(folder, monkeypatch):
    monkeypatch.setenv(ENVIRONMENT, "staging.yaml")
    assert run_line("restart -y health -i staging.yaml", answer="n").names == ["restart", "health"]
    assert "acts on the cluster staging" in run_line("restart -y health -i inventory.yaml", answer="n").stderr


def test_an_inventory_in_a_pipe_is_left_for_its_task(folder):
    os.mkfifo("pipe.yaml")
    assert "only reads pipe.yaml" in run_line("restart -y health -i pipe.yaml").stderr


def test_a_repeated_task_runs_as_often_as_it_was_typed(folder):
    outcome = run_line("health start -y stop -y start -y health")
    assert (outcome.names, outcome.stderr) == (["health", "start", "stop", "start", "health"], "")


def test_only_the_listed_tasks_count_as_reading():
    assert {name for name in CONTEXTS if not task_of(name, all_tasks()).writes} == READ_ONLY_TASKS


@pytest.mark.slow
@pytest.mark.parametrize("program", [LOADED, CHECKOUT], ids=["installed", "invoke"])
def test_words_after_two_dashes_exit_2(folder, program):
    process = run(
        "monitoring", "--out", "files", "-o", "json", "--", "--dry-run", folder=folder, program=program
    )
    assert (process.returncode, json.loads(process.stdout)["error_code"]) == (exit_codes.USAGE, "usage")
    assert not (folder / "files").exists()


def test_words_after_two_dashes_exit_2_without_a_task_too(folder):
    assert run_line("-- restart").code == exit_codes.USAGE


@pytest.mark.slow
def test_a_tasks_file_of_the_user_is_judged_and_its_own_tasks_run_as_before(folder):
    (folder / "tasks.py").write_text(
        "from invoke import task\n"
        "from etcdctl_remote.tasks import namespace\n"
        "namespace.add_task(task(lambda context: print('hello')), 'greet')\n"
    )
    own = run("greet", "greet", "--", "word", folder=folder, program=INVOKE)
    assert (own.returncode, own.stdout, own.stderr) == (0, "hello\n", "")
    words = shlex.split("greet monitoring --out files audit -i staging.yaml")
    assert REFUSAL in run(*words, folder=folder, program=INVOKE).stderr


@pytest.mark.slow
@pytest.mark.parametrize("program", ["etcdctl-remote", shlex.join(CHECKOUT)], ids=["installed", "invoke"])
def test_a_real_shell_asks_for_a_typed_line_and_refuses_it_in_a_script(folder, program):
    if not shutil.which("tmux"):
        pytest.skip("`scripts/setup test` installs tmux")
    line = f"{program} monitoring --out files audit -i staging.yaml"
    with screen(folder, columns=200, rows=50) as terminal:
        for typed in (line, f"{line} 2>&1 | cat"):
            # The quotes keep the typed line itself from showing the word `ended`.
            terminal.type(f"clear; {typed}; echo end''ed", "Enter")
            terminal.wait_for(QUESTION)
            terminal.type("n", "Enter")
            terminal.wait_for("ended")
            terminal.run("true")
            assert not (folder / "files").exists()
        (folder / "script").write_text(f"{line}\necho done\n")
        text = terminal.run("sh script")
    assert REFUSAL in text
    assert QUESTION not in text
    assert not (folder / "files").exists()


FLAGS = {
    "inventory": ["-i staging.yaml", "--inventory=test.yaml", "-i ./inventory.yaml"],
    "dry_run": ["-n", "--dry-run"],
    "yes": ["-y"],
    "confirm": ["--confirm prod"],
    "allow": ["--allow locks-out"],
    "node": ["--node n1"],
    "output": ["-o text"],
}
LIKELY_TASKS = ["certs", "backup", "restore", "may", "restart", "stop", "help", "health", "deploy"]


@st.composite
def calls(draw):
    """A real task, with some of the flags that it takes."""
    name = draw(st.sampled_from(LIKELY_TASKS) | st.sampled_from(sorted(CONTEXTS)))
    offered = [flag for flag in FLAGS if flag in CONTEXTS[name].args]
    flags = {flag: draw(st.sampled_from(FLAGS[flag])) for flag in offered if draw(st.booleans())}
    return name, flags


def is_doubtful(chain):
    """Decide whether a line deserves a question, independently of the product: from the generated calls, not parsed ones."""

    def changes(name, flags):
        return name not in READ_ONLY_TASKS and "dry_run" not in flags

    inventories = [flags.get("inventory") for name, flags in chain if "inventory" in CONTEXTS[name].args]
    # `./inventory.yaml` is the default inventory by another name.
    names_other_inventory = any(inventory and "./" not in inventory for inventory in inventories)
    mixes_inventories = None in inventories and names_other_inventory  # None is the default inventory
    # A dry run, or help, was perhaps meant for the whole line.
    has_dry_run_or_help = any("dry_run" in flags or name == "help" for name, flags in chain)
    # Two names were perhaps meant as one task, such as `certs backup` or `may restart`.
    has_split_name = any(
        changes(second, flags) and (f"{first}.{second}" in CONTEXTS or (first == "may" and second in ACTS))
        for (first, _), (second, flags) in pairwise(chain)
    )
    has_change = any(changes(*call) for call in chain)
    return has_change and (mixes_inventories or has_dry_run_or_help or has_split_name)


def has_no_repeat(chain):
    return len({CONTEXTS[name].name for name, _ in chain}) == len(chain)


# As the first task, these four take the following words as their values.
chains = st.lists(calls(), min_size=2, max_size=4).filter(
    lambda chain: has_no_repeat(chain) and chain[0][0] not in ("help", "overview", "completion", "may")
)


@pytest.mark.slow
@settings(max_examples=3 * settings.default.max_examples, suppress_health_check=list(HealthCheck))
@given(chain=chains)
def test_a_doubtful_line_changes_nothing_before_the_question(folder, chain):
    line = " ".join(word for name, flags in chain for word in (name, *flags.values()))
    by_plain_invoke = run_line(line, plain_invoke=True)
    script = run_line(line)
    declined = run_line(line, answer="n")
    assert len(by_plain_invoke.ran) == len(chain)

    if not is_doubtful(chain):
        assert (script.ran, script.stderr) == (declined.ran, declined.stderr) == (by_plain_invoke.ran, "")
        return

    # A script is refused, and the commands that it is offered run what it typed.
    assert (script.ran, script.code) == ([], exit_codes.USAGE)
    assert [call for command in script.as_typed for call in run_line(command).ran] == by_plain_invoke.ran

    # A person is asked once.
    assert (declined.ran, declined.code) == ([], exit_codes.REFUSED)
    accepted = run_line(line, answer="y")
    assert accepted.ran == by_plain_invoke.ran
    assert accepted.stderr.count(QUESTION) == 1

    # The suggested line needs no question.
    corrected = run_line(declined.meant, answer="n")
    assert corrected.code == 0
    assert QUESTION not in corrected.stderr
    assert "--confirm" not in declined.meant
    assert "--allow" not in declined.meant
