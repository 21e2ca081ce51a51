"""The folders named `scripts` have all that runs on hosts. These tests check what docs/architecture.md promises an auditor.

Most tests search the syntax trees of the package, or the text of the scripts.
"""

import ast
import re
import subprocess
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.host import render, schedule
from tests.host_scripts import SCRIPT_NAMES, TEXTS, code, used_by
from tests.unit.desired.inventories import parse_inventory
from tests.unit.printed_strings import strings
from tests.unit.syntax import find_all, name_of, package_sources, tree_of

TESTS = Path(__file__).parents[2]


@cache
def sources() -> dict[str, ast.Module]:
    """Parse all modules of the package except `lab/`, which reaches only its own containers."""
    return {path: tree_of(text) for path, text in package_sources().items() if "lab" not in path.split("/")}


@cache
def every_call() -> list[tuple[str, ast.Call]]:
    return [(file, call) for file, tree in sources().items() for call in find_all(tree, ast.Call)]


def calls(name: str) -> list[tuple[str, ast.Call]]:
    """Find the calls of a function or method, with their files."""
    return [(file, call) for file, call in every_call() if name_of(call.func) == name]


def loaded_script_name(node: ast.expr) -> str | None:
    """The NAME of `scripts.load("NAME")`; None for any other expression."""
    match = re.fullmatch(r"scripts\.load\('([\w/.]+)'\)", ast.unparse(node))
    return match[1] if match else None


def commands() -> Iterator[tuple[str, ast.Call]]:
    """Find the calls that create a `Command` for a host. Files that define a class of that name are skipped."""
    with_own_class = {
        file for file, tree in sources().items() if "Command" in (getattr(n, "name", "") for n in tree.body)
    }
    return ((file, call) for file, call in calls("Command") if file not in with_own_class)


# -- nothing else runs -------------------------------------------------------------------------


def test_every_command_is_a_file_of_the_folder() -> None:
    script_names = {f"{file}:{call.lineno}": loaded_script_name(call.args[0]) for file, call in commands()}
    assert len(script_names) > 50
    assert {where for where, name in script_names.items() if name not in SCRIPT_NAMES} == set()


def test_a_commands_script_is_only_changed_by_prepending_another_script() -> None:
    # `Command.after` prepends a script.
    prepended = {loaded_script_name(call.args[0]) for _, call in calls("after") if call.args} - {None}
    assert prepended == {"lock/under", "lock/beside", "lock/due", "local/guard", "transfer/slow_line"}

    # All calls of the form `replace(..., script=...)`.
    changed = [
        (file, word.value)
        for file, call in calls("replace")
        for word in call.keywords
        if word.arg == "script"
    ]
    assert [(file, ast.unparse(value)) for file, value in changed] == [
        ("remote/host.py", "join(first, self.script)")
    ]
    assert {file for file, _ in calls("Script")} == {"scripts/__init__.py"}


def test_there_are_two_ways_to_start_a_program_over_ssh() -> None:
    # One of the two starts a shell that waits for a command.
    assert [file for file, _ in calls("exec_command")] == ["remote/connection.py"] * 2
    assert not calls("invoke_shell")
    # What the callers have a connection run: the line that starts a `Command`, and the checksum on an SFTP server.
    opened = [
        call
        for _, call in (*calls("session"), *calls("shell"))
        if ast.unparse(call.func).endswith(("link.session", "link.shell"))
    ]
    assert sorted(ast.unparse(call.args[0]) for call in opened) == [
        "command_line",
        "f'sha256sum -- {shlex.quote(path)}'",
    ]


def test_no_argument_is_a_program_for_a_shell() -> None:
    assert [name for name in TEXTS if re.search(r"\beval\b", code(name))] == ["ssh/boot", "ssh/wait"]
    # The PROGRAM of each tuple or list that has `"sh", "-c", PROGRAM`, or the same with bash.
    shell_programs = {
        file: node.elts[at + 2]
        for file, tree in sources().items()
        for node in find_all(tree, ast.Tuple, ast.List)
        for at in range(len(node.elts) - 2)
        if [getattr(word, "value", "") for word in node.elts[at : at + 2]] in (["sh", "-c"], ["bash", "-c"])
    }
    assert {file: loaded_script_name(word) for file, word in shell_programs.items()} == {
        "remote/this_computer.py": None,  # the script of a `Command`
    }


def test_no_python_string_is_a_shell_program() -> None:
    # Signs of shell code: `"$1` and the like, `; do`, `; then`, a line `done`, `fi` or `esac`, and `2>/dev/null`.
    shell = re.compile(r'"\$[@1-9{(]|; (do|then)$|^ *(done|fi|esac)$|2>/dev/null', re.M)
    for path, source in package_sources().items():
        for line, text in strings(source):
            assert not ("\n" in text and shell.search(text)), f"{path}:{line}"


def test_templates_contain_only_the_known_shell_code() -> None:
    texts = {path.name: path.read_text("utf-8") for path in render.templates().iterdir()}
    assert {name for name, text in texts.items() if ".sh." in name or text.startswith("#!")} == {
        "etcd-backup.sh.j2",
        "etcdctl.sh.j2",
    }
    assert sorted(line for text in texts.values() for line in re.findall(r"^Exec.*", text, re.M)) == [
        "ExecStart=/bin/sh {{ script }}",
        "ExecStart={{ bin }}/etcd{% for word in arguments %} \\",
        "ExecStartPost=+/bin/rm -f {{ first_start }}",
        "ExecStartPost=+/bin/sh -c '[ -L {{ marker }} ] || exec ln -sT identity {{ marker }}'",
        "ExecStartPre=+/bin/sh -c '[ ! -L {{ marker }} ] || ls {{ log }}/*.wal >/dev/null || "
        "{ systemctl stop --no-block --job-mode=ignore-dependencies %n; exit 1; }'",
        "ExecStartPre=+/bin/sh -c '[ ! -L {{ marker }} ] || ls {{ log }}/*.wal >/dev/null'",
        "ExecStartPre=+/bin/sh -c '[ -L {{ marker }} ] && exec rm -f {{ first_start }}; "
        "echo ETCDCTL_REMOTE_FIRST_START=--initial-cluster-state=new >{{ first_start }}'",
        "ExecStartPre=+/usr/bin/install -m 400 -o {{ user }} {{ key }} /run/etcdctl-remote.backup-key",
        "ExecStopPost=+/bin/rm -f /run/etcdctl-remote.backup-key",
    ]


def test_shellcheck_has_no_warning_for_the_rendered_scripts() -> None:
    """`make lint` cannot read templates. They have no directives, because their bytes on nodes must stay as released."""
    accepted = (
        "SC1007,SC1090,SC3012,SC3045"  # `a= b=`; a sourced variable; `\\<` and `ulimit -v`, which dash has
    )
    backup = schedule.files(parse_inventory(), schedule.Schedule(("n1",)), "n1")[0].data.decode()
    for text in (backup, render.etcdctl_sh(parse_inventory(), login=True)):
        words = ["shellcheck", "--norc", "--shell=sh", "--severity=warning", f"--exclude={accepted}", "-"]
        process = subprocess.run(words, input=text, capture_output=True, text=True, check=False)
        assert (process.returncode, process.stdout) == (0, "")


# -- the files ---------------------------------------------------------------------------------


def test_every_file_is_used() -> None:
    by_python = {loaded_script_name(call) for _, call in calls("load")}
    by_scripts = {used for name in TEXTS for used in used_by(name)}
    assert TEXTS.keys() - by_python - by_scripts == set()


def test_every_script_is_run_under_both_shells() -> None:
    """A test names the scripts that it runs in its decorator `runs`, from `tests/shells.py`."""
    named = {
        name
        for folder in ("unit", "contract")
        for path in (TESTS / folder).rglob("test_*.py")
        for names in re.findall(r"^@runs\(([^)]*)\)", path.read_text("utf-8"), re.M)
        for name in re.findall(r'"([^"]+)"', names)
    }
    assert named == SCRIPT_NAMES


def test_every_script_has_a_header() -> None:
    # The shebang, a description, `# Arguments:` and `# Writes:`. Each comment may have several lines.
    header = re.compile(r"#!/bin/(sh|bash)\n(# .*\n)+# Arguments: (.*\n# )+Writes: ")
    assert {name for name in SCRIPT_NAMES if not header.match(TEXTS[name])} == set()


def test_every_dd_that_prints_reads_whole_blocks() -> None:
    """Otherwise the `dd` of uutils before 0.6 drops the rest of a block that a pipe does not take at once."""
    copies = [words for name in TEXTS for words in re.findall(r"\bdd .*", code(name)) if " of=" not in words]
    assert len(copies) > 5
    assert [words for words in copies if "fullblock" not in words] == []


def test_read_only_commands_use_scripts_declared_to_write_nothing() -> None:
    reading = {
        loaded_script_name(call.args[0]) for _, call in commands() if "writes=False" in ast.unparse(call)
    }
    assert "observe/host" in reading
    assert {name for name in reading if "\n# Writes: nothing.\n" not in TEXTS[name]} == set()


# -- the loader --------------------------------------------------------------------------------


def test_no_comment_is_sent_and_each_script_fits_in_an_argument() -> None:
    """Linux allows 128 KiB for one argument, and a streamed script is passed as one, together with its own arguments."""
    for name in SCRIPT_NAMES:
        # No comment is left, and no reference to another script.
        assert not re.search(r"^ *(#|\. lib/)|\(cat \S+\.sh\)", scripts.load(name), re.M), name
        assert len(scripts.load(name)) < 32 << 10, name


def test_dropping_comments_changes_no_program(tmp_path: Path) -> None:
    def parse_with_bash(texts: list[str]) -> list[str]:
        """Make each script the body of a function, and have bash print that function in its normal form."""
        program = tmp_path / "functions.sh"  # from a pipe, bash reads one byte at a time
        program.write_text("".join(f"f() {{\n{text}}}\ndeclare -f f\n" for text in texts), "utf-8")
        process = subprocess.run(["bash", program], capture_output=True, text=True, check=True)
        return process.stdout.splitlines()

    sent = [scripts._UNSENT.sub("", text) for text in TEXTS.values()]  # without comments and empty lines
    assert parse_with_bash(sent) == parse_with_bash(list(TEXTS.values()))
    flat = parse_with_bash([scripts._INDENTATION.sub("", text) for text in sent])
    assert [line.lstrip() for line in flat] == [line.lstrip() for line in parse_with_bash(sent)]


def test_the_debug_log_tells_all_scripts_apart() -> None:
    loaded_scripts = {name: scripts.load(name) for name in SCRIPT_NAMES}
    assert {name for name, script in loaded_scripts.items() if scripts.name_of(script) != name} == set()


def test_loading_a_missing_script_fails() -> None:
    with pytest.raises(FileNotFoundError):
        scripts.load("systemd/none")
