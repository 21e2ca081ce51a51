"""The help: all tasks, one task, or a page of the manual.

`LOADED` runs the installed program, and `CHECKOUT` runs `invoke` in a checkout. `look_up` returns a page's name and text.
"""

import re

import pytest

from etcdctl_remote.console.manual import render_markdown
from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.tasks import namespace
from etcdctl_remote.tasks.help import groups, look_up, print_task, sections, topics
from tests.unit.program import CHECKOUT, LOADED, run


def test_every_task_has_one_row_in_the_manual():
    """A task without a row would be missing from the help."""
    assert sorted(name for names in groups().values() for name in names) == sorted(namespace.task_names)


@pytest.mark.parametrize(
    ("program", "words"), [(LOADED, ["--help"]), (LOADED, []), (CHECKOUT, ["help"]), (CHECKOUT, [])]
)
def test_the_help_explains_every_task_and_ends_with_the_first_steps(program, words, tmp_path):
    process = run(*words, folder=tmp_path, program=program)
    lines = process.stdout.splitlines()
    assert (process.returncode, set(namespace.task_names) - set(process.stdout.split())) == (0, set())
    assert max(map(len, lines)) <= 80
    assert all(namespace[name].__doc__.splitlines()[0] in process.stdout for name in namespace.task_names)
    last_screen = "".join(lines[-23:])  # 24 lines, with the prompt
    assert "init`    writes inventory.yaml" in last_screen


def test_help_shows_a_task_or_a_page(tmp_path):
    assert "--check" in run("help", "backup", "list", folder=tmp_path).stdout
    assert run("help", "inventory", folder=tmp_path).stdout.startswith("# ")
    assert "did you mean `help restore`?" in run("help", "restor", folder=tmp_path).stderr


@pytest.mark.parametrize("program", [LOADED, CHECKOUT])
def test_a_task_shows_its_flags(program, tmp_path):
    output = run("upgrade", "--help", folder=tmp_path, program=program).stdout
    description, flags = output.split("\nFlags:\n")
    assert namespace["upgrade"].__doc__.splitlines()[0] in description
    assert "--to VERSION" in flags


def test_a_repeatable_flag_shows_that_it_takes_a_value(capsys):
    """Otherwise it looks like a switch."""
    print_task("etcdctl-remote", "restart")
    assert "--node NAME" in capsys.readouterr().out


def test_invoke_lists_the_tasks_of_one_namespace(tmp_path):
    output = run("--list", "lab", folder=tmp_path, program=CHECKOUT).stdout
    assert re.findall(r"^  \.(\w+)", output, re.M) == ["down", "list", "up"]


def test_init_shows_the_form_of_a_node_and_writes_lines_that_fit(tmp_path):
    assert "--node NAME=ADDRESS" in run("init", "--help", folder=tmp_path).stdout
    run("init", "--cluster", "demo", "--node", "n1=10.0.0.11", folder=tmp_path)
    assert max(map(len, (tmp_path / "inventory.yaml").read_text().splitlines())) <= 80


def test_help_prints_the_inventory_with_every_key(tmp_path):
    assert "every-key" in run("help", "topics", folder=tmp_path).stdout
    printed = run("help", "every-key", folder=tmp_path).stdout
    assert printed == topics()["inventory"].with_name("every-key.yaml").read_text("utf-8")


def test_help_lists_the_pages_and_finds_a_heading(tmp_path):
    assert set(topics()) <= set(run("help", "topics", folder=tmp_path).stdout.split())
    assert "`help clients`, the whole page" in run("help", "auth", folder=tmp_path).stdout


@pytest.mark.parametrize("name", ["first-cluster", "Patroni", "kubernetes", "production", "glossary"])
def test_a_page_wins_over_a_heading(name):
    assert look_up([name]) == (name.lower(), topics()[name.lower()].read_text())


def test_a_heading_is_looked_up_only_in_the_page_that_is_named():
    assert look_up(["safety", "the-safety-check"])[0] == "safety"
    assert look_up(["tasks", "the-safety-check"]) is None


def test_a_word_without_a_heading_is_looked_up_in_the_glossary():
    assert look_up(["drill"])[0] == "glossary"


def test_a_section_has_its_subsections_and_a_comment_in_code_is_no_heading():
    first = "## A b\n```\n# no\n```\n### C\n"
    assert dict(sections(f"{first}## D\n")) == {"a-b": first, "c": "### C\n", "d": "## D\n"}


@pytest.mark.parametrize("name", topics())
def test_a_page_fits_keeps_its_commands_whole_and_has_links_that_help_finds(name):
    page = topics()[name].read_text()
    rendered_page = render_markdown(page, topic=name, paint=plain, width=80)
    parts = re.split(r"(?m)^ *```.*\n", page)  # prose and code blocks alternate
    code = {line.strip() for block in parts[1::2] for line in block.splitlines()}
    widths = {line.lstrip(): len(line) for line in rendered_page.splitlines()}

    # Code blocks and code spans are shown whole.
    assert code <= set(widths)
    for span in re.findall(r"`[^`]+`", "".join(parts[::2])):
        assert re.sub(r"\n *", " ", span).replace(r"\|", "|") in rendered_page

    long = [line for line, width in widths.items() if width > 80 and line not in code]
    # A line of prose may be too long only if it has no space to break at.
    assert [line for line in long if " " in re.sub(r"^- |`[^`]+`", "", line)] == []

    # A link is shown as (`help PAGE HEADING`).
    links = re.findall(r"\(`help ([^`]+)`\)", rendered_page)
    assert [link for link in links if not look_up(link.split())] == []


def test_a_wide_table_becomes_a_list_with_its_headings():
    table = "| key | use |\n|---|---|\n| `a\\|b` | see [auth](clients.md#auth) |"
    assert (
        render_markdown(table, topic="x", paint=plain, width=80).splitlines()[2]
        == "`a|b`  see auth (`help clients auth`)"
    )
    assert (
        render_markdown(table, topic="x", paint=plain, width=30)
        == "key: `a|b`\n  - use: see auth\n    (`help clients auth`)"
    )


@pytest.mark.parametrize(
    ("task", "flag"),
    [
        ("salvage", "--from PATH"),
        ("restore", "--from BACKUP"),
        ("restore", "--key KEY"),
        ("init", "--key FILE"),
    ],
)
def test_a_value_is_named_for_what_its_task_takes(task, flag, capsys):
    print_task("etcdctl-remote", task)
    assert f"  {flag} " in capsys.readouterr().out
