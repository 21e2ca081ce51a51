"""A flag that names a place to write never replaces an inventory, a key or a backup. The flags are found by their help."""

import re
import shutil

import pytest

from etcdctl_remote.tasks.collection import all_tasks
from tests.simulation.passing_time import deployed_calendar

pytestmark = pytest.mark.slow

WRITES = re.compile(r"\bwrite\b[^(]*\bthis (file|folder)|(file|folder|snapshot) to write")
OTHER_FLAGS = {
    "maintain": "-y",
    "certs.issue": "--name app",
    "certs.backup": "--passphrase env:PHRASE",
    "salvage": "--from {empty}",
    "attach": "--cluster other --host 127.0.0.1",
    "adopt": "--cluster other --host 127.0.0.1",
}
"""What a task needs to come as far as its file."""
NEW_INVENTORY = [("init", "inventory"), ("adopt", "inventory")]
"""These flags have the common help of `--inventory`."""


def writing_flags():
    tasks = all_tasks()
    flags = ((name, flag) for name in tasks.task_names for flag in tasks[name].get_arguments())
    found = [
        (task, flag.names[0])
        for task, flag in flags
        if flag.takes_value and (flag.name in ("out", "metrics") or WRITES.search(flag.help or ""))
    ]
    return sorted({*found, *NEW_INVENTORY})


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    site = deployed_calendar(tmp_path, monkeypatch)
    monkeypatch.setenv("PHRASE", "a long passphrase for the test")
    monkeypatch.chdir(site.terminal.folder)
    (tmp_path / "empty").mkdir()
    site.terminal.must("backup")
    return site.terminal


def precious_files(folder):
    patterns = ("inventory.yaml", "certs/demo/ca/*/ca.key", "backups/*.db", "backups/*.db.json")
    return [next(folder.glob(pattern)) for pattern in patterns]


def write_to(terminal, task, flag, place):
    others = OTHER_FLAGS.get(task, "").format(empty=terminal.folder.parent / "empty")
    return terminal.run_as_script(f"{task} {others} --{flag} {place}")


def assert_refused(answer, place):
    assert answer.code, answer
    assert str(place) in re.sub(r"\n *", "", answer.out + answer.err), answer


def test_no_flag_replaces_the_file_that_it_names(terminal, subtests):
    for task, flag in writing_flags():
        for file in precious_files(terminal.folder):
            with subtests.test(f"{task} --{flag} {file.name}"):
                before = file.read_bytes()
                answer = write_to(terminal, task, flag, file)
                after = file.read_bytes()
                file.write_bytes(before)
                assert after == before
                assert_refused(answer, file)


def test_an_application_s_files_do_not_replace_the_store_s_own_ca(terminal):
    for place in ("certs/demo/ca/0001", "certs/demo/current"):
        assert_refused(write_to(terminal, "certs.issue", "out", place), place)


def test_no_flag_crashes_on_the_current_folder(terminal):
    inventory = (terminal.folder / "inventory.yaml").read_bytes()
    for task, flag in writing_flags():
        write_to(terminal, task, flag, ".")  # the terminal fails on a traceback
    assert (terminal.folder / "inventory.yaml").read_bytes() == inventory


def test_a_flag_replaces_its_own_files_but_no_others_of_the_same_names(terminal, tmp_path, subtests):
    inventory = terminal.folder / "inventory.yaml"
    needs_other_input = ("salvage", "attach", "adopt")  # they refuse any name that exists, as seen above
    for task, flag in (pair for pair in writing_flags() if pair[0] not in needs_other_input):
        place = tmp_path / f"{task}.{flag}"
        assert write_to(terminal, task, flag, place).code == 0, terminal.transcript[-1]
        if task not in ("init", "certs.backup"):
            assert write_to(terminal, task, flag, place).code == 0, terminal.transcript[-1]
        for file in sorted(place.glob("[!.]*")) or [place]:
            with subtests.test(f"{task} --{flag}: {file.name}"):
                own = file.read_bytes()
                shutil.copy(inventory, file)
                assert_refused(write_to(terminal, task, flag, place), file)
                assert file.read_bytes() == inventory.read_bytes()
                file.write_bytes(own)
