"""Every task's flags: the same letter means the same everywhere, and nothing is positional.

The later tests check single flags of `lab.up`, `logs`, `etcdctl` and `destroy`, with a fake lab or a fake session.
"""

import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from io import StringIO
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from invoke.context import Context
from invoke.exceptions import Exit
from invoke.parser import Parser
from invoke.parser.argument import Argument

from etcdctl_remote.console.terminal.output import Output
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.errors import Unreachable, UsageError
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.remote.units import journal
from etcdctl_remote.tasks.collection import tasks_up_to
from etcdctl_remote.tasks.lab import lab_up
from etcdctl_remote.tasks.runner.flags import HELP, SHORT
from etcdctl_remote.tasks.runner.running import consent_on
from tests import exit_codes
from tests.simulation.fake_hosts import CannedHost, fake_session
from tests.unit.console.streams import files, terminals
from tests.unit.program import PROGRAM, ROOT, run
from tests.unit.tasks.all_tasks import TASKS

EVERY_TASK = pytest.mark.parametrize("name", sorted(TASKS))


def flags(name: str) -> dict[str, Argument]:
    return {str(argument.name): argument for argument in TASKS[name].get_arguments()}


def test_a_task_in_a_new_file_is_found_without_any_list(tmp_path: Path) -> None:
    shutil.copytree(
        ROOT / "etcdctl_remote", tmp_path / "etcdctl_remote", ignore=shutil.ignore_patterns("*.pyc")
    )
    (tmp_path / "etcdctl_remote/tasks/greetings.py").write_text(
        "from .runner.flags import command\n"
        "@command\ndef say_hello(context): print('hello')\n"
        "@command\ndef backup_greet(context): print('greetings')\n"
    )
    done = run(
        "backup", "greet", "say-hello", folder=tmp_path, program=PROGRAM, env={"PYTHONPATH": str(tmp_path)}
    )
    assert done.stdout.split() == ["greetings", "hello"], done.stderr


def test_health_loads_only_its_own_file() -> None:
    files = {task.__module__ for task in tasks_up_to("health").tasks.values()}
    assert files == {TASKS["health"].__module__}


@EVERY_TASK
def test_nothing_is_positional(name: str) -> None:
    """Invoke would take --help as the value of a missing positional argument, and run the task."""
    assert [argument.name for argument in flags(name).values() if argument.positional] == []


@EVERY_TASK
def test_short_flags_mean_the_same_in_every_task(name: str) -> None:
    for argument in flags(name).values():
        long, *others = argument.names
        short = [other for other in others if len(other) == 1]
        letter = SHORT.get(long.replace("-", "_"))
        assert short == ([letter] if letter else []), long


@pytest.mark.parametrize("task", ["add-node", "promote", "remove-node", "replace-node", "readdress"])
def test_a_member_task_takes_node_for_name(task: str) -> None:
    def parsed(flag: str) -> dict[str, object]:
        return Parser(tasks_up_to(task).to_contexts()).parse_argv([task, flag, "n2"])[0].as_kwargs

    assert parsed("--node") == parsed("--name")
    assert parsed("--node")["name"] in ("n2", ["n2"])


@EVERY_TASK
def test_a_task_that_asks_has_yes_and_dry_run_flags(name: str) -> None:
    own = flags(name)
    ignores_yes = "yes" in own and str(own["yes"].help).startswith("has no effect")
    if own.keys() & {"confirm", "dry_run"} or ("yes" in own and not ignores_yes):
        assert {"inventory", "output", "yes", "dry_run"} <= set(own)
        assert own["yes"].kind is own["dry_run"].kind is bool
    assert not (ignores_yes and "confirm" in own)


@EVERY_TASK
def test_every_task_but_etcdctl_has_an_output_flag(name: str) -> None:
    assert ("output" in flags(name)) == (name not in ("etcdctl", "help", "completion"))


@EVERY_TASK
def test_every_task_and_flag_has_help_text(name: str) -> None:
    first, *_, last = (TASKS[name].__doc__ or "").strip().splitlines()
    assert len(first) <= 60
    assert first.endswith(".")
    assert "--" not in first
    assert last.strip().startswith("Example: `etcdctl-remote ")
    # A task may have its own help for a flag. `HELP` has the texts that tasks share.
    own = vars(TASKS[name].body).get("help", {})
    assert own.keys() <= flags(name).keys(), "help for a flag that the task does not have"
    for flag, argument in flags(name).items():
        assert argument.help
        assert argument.help == (own.get(flag) or HELP[flag])


@pytest.mark.parametrize(("lab_exists", "message"), [(True, "kept as it was"), (False, "written")])
def test_a_labs_inventory_is_kept_or_written(
    lab_exists: bool,
    message: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    lab = SimpleNamespace(name="demo", inventory=tmp_path / "inventory.yaml", nodes=())
    if lab_exists:
        lab.inventory.write_text("cluster: demo")
    labs = SimpleNamespace(
        find=lambda _: lab if lab_exists else None,
        up=lambda *_, **__: lab,
        Shape=dict,
        DEFAULT_STATE=tmp_path,
    )
    monkeypatch.setattr("etcdctl_remote.tasks.lab._import_lab", lambda: labs)
    lab_up(Context())
    assert f"{lab.inventory} {message}. Next" in capsys.readouterr().out


@pytest.mark.parametrize("folder_exists", [True, False])
def test_lab_up_refuses_an_unwritable_state_folder(
    folder_exists: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    state = tmp_path / ".lab"
    if folder_exists:
        state.mkdir()
    labs = SimpleNamespace(find=lambda _: None, DEFAULT_STATE=state)
    monkeypatch.setattr("etcdctl_remote.tasks.lab._import_lab", lambda: labs)
    # The state folder is not writable or, if it is missing, its parent is not.
    monkeypatch.setattr("os.access", lambda path, mode: path != (state if folder_exists else tmp_path))
    with pytest.raises(Exit) as caught:
        lab_up(Context())
    assert caught.value.code == exit_codes.USAGE
    stderr = capsys.readouterr().err
    assert f"cannot store the lab's files in {state}:" in stderr
    assert "Traceback" not in stderr


def test_destroy_has_a_confirm_flag_and_keeps_data_by_default() -> None:
    assert flags("destroy")["confirm"].kind is str
    assert flags("destroy")["delete_data"].default is False


def fake_open_session(opened: Session, journaled: list[object]) -> Callable[..., Any]:
    """Return a replacement for `open_session` that always yields this session, and adds its arguments to `journaled`."""

    @contextmanager
    def session(*arguments: object, **options: object) -> Iterator[Session]:
        journaled.append(options.get("arguments"))
        yield opened

    return session


def test_logs_warns_about_unreachable_nodes_and_exits_3(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    session = fake_session(CannedHost("n1"), unreachable={"n2": Unreachable("n2: no route to host")})
    monkeypatch.setattr(
        "etcdctl_remote.tasks.runner.open_session.open_session", fake_open_session(session, journaled=[])
    )
    (tmp_path / "i.yaml").touch()
    with pytest.raises(Exit) as caught:
        TASKS["logs"](Context(), inventory=str(tmp_path / "i.yaml"))
    assert caught.value.code == exit_codes.UNREACHABLE
    assert "warning: n2: no route to host" in capsys.readouterr().err

    # For a reachable node alone, it succeeds.
    TASKS["logs"](Context(), inventory=str(tmp_path / "i.yaml"), node="n1")


def test_logs_refuses_follow_with_json_output(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(Exit) as caught:
        TASKS["logs"](Context(), follow=True, output="json")
    assert caught.value.code == exit_codes.USAGE
    assert "--follow cannot be used with --output json" in capsys.readouterr().err


def test_etcdctl_member_remove_is_refused_before_connecting(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    journaled: list[object] = []
    monkeypatch.setattr(
        "etcdctl_remote.tasks.runner.open_session.open_session",
        fake_open_session(fake_session(unreachable={}), journaled),
    )
    with pytest.raises(Exit) as caught:
        TASKS["etcdctl"](Context(), command="-w json member remove 1")
    assert caught.value.code == exit_codes.USAGE
    assert journaled == []
    assert "use the task `remove-node --name NODE` instead" in capsys.readouterr().err


def test_the_journal_gets_the_flags(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    journaled: list[object] = []
    monkeypatch.setattr(
        "etcdctl_remote.tasks.runner.open_session.open_session",
        fake_open_session(fake_session(unreachable={}), journaled),
    )
    path = tmp_path / "i.yaml"
    path.touch()
    with suppress(Exit):
        TASKS["destroy"](Context(), inventory=str(path), confirm="demo", delete_data=True)
    with suppress(Exit):
        TASKS["etcdctl"](Context(), inventory=str(path), command="put k hunter2", node="n1")
    # The journal gets neither the value of --confirm nor the arguments of the etcdctl command.
    assert journaled == [
        {"yes": False, "dry_run": False, "delete_data": True, "confirm": True},
        {"node": "n1", "command": "put"},
    ]


def test_plan_is_journaled_even_without_confirmation(tmp_path: Path) -> None:
    path = tmp_path / "i.journal.jsonl"
    consent = consent_on(Output(stderr=StringIO()), yes=False, dry_run=False, followers=[Journal(path).plan])
    with pytest.raises(UsageError):  # nobody to ask
        consent.obtain(Plan("deploy demo", ()))
    assert '"event": "plan"' in path.read_text()


@pytest.mark.parametrize(
    # `lines` is how many lines of the journal are asked for.
    ("terminal", "flags", "lines"),
    [
        (True, {}, 10),
        (False, {}, 100),
        (True, {"output": "json"}, 100),
        (True, {"raw": True}, 100),
        (True, {"lines": 7}, 7),
        (True, {"since": "1h"}, 20000),
    ],
)
def test_logs_is_short_only_on_a_terminal_and_says_so(terminal, flags, lines, tmp_path, monkeypatch):
    host = CannedHost("n1")
    make_streams = terminals if terminal else files
    out, _, err = make_streams(flags.get("output", "text"))
    monkeypatch.setattr(
        "etcdctl_remote.tasks.runner.open_session.open_session",
        fake_open_session(fake_session(host), journaled=[]),
    )
    monkeypatch.setattr("etcdctl_remote.tasks.status.screen", lambda _: out)
    (tmp_path / "i.yaml").touch()
    TASKS["logs"](Context(), inventory=str(tmp_path / "i.yaml"), **flags)
    since_seconds = 3600 if "since" in flags else 0
    # `journal` builds the command that reads systemd's journal.
    assert host.asked == [journal(lines, since=since_seconds)]
    assert ("For more" in err.getvalue()) == (lines == 10)
