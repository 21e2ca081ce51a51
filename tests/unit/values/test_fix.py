"""The sentences that the steps of a fix make."""

import pytest

from etcdctl_remote.values.fix import NO_FIX, by_hand, on_host, run, see, steps, when


@pytest.mark.parametrize(
    ("fix", "sentences"),
    [
        (by_hand("free some space").then(run("start")), "free some space, then run `start`"),
        (by_hand("raise it").also(run("deploy")), "raise it, and run `deploy`"),
        (run("start").or_else("remove it"), "run `start`, or remove it"),
        (steps(run("recover"), "delete no file"), "run `recover`. Delete no file"),
        (on_host("n2", "sudo mount -a"), "run `sudo mount -a` on n2"),
        (on_host("", "df", verb="see").remark("there"), "see `df` there"),
        (run("backup").then(run("deploy")).which("mends it"), "run `backup`, then `deploy`, which mends it"),
        (
            when("if it is lost", run("recover").then("check it")),
            "if it is lost, run `recover`, then check it",
        ),
        (when("if it is new", when("to add it", run("deploy"))), "if it is new, to add it, run `deploy`"),
    ],
)
def test_steps_are_joined_into_sentences(fix, sentences):
    assert str(fix) == sentences


@pytest.mark.parametrize(
    ("fix", "sentences"),
    [
        (see("logs").then(run("start")), "see `logs`, then run `start`"),
        (steps(run("backup"), run("start")), "run `backup`. Run `start`"),
        (run("backup").remark("first").then(run("start")), "run `backup` first, then run `start`"),
        (run("start").or_else(when("if it fails", run("stop"))), "run `start`, or if it fails, run `stop`"),
    ],
)
def test_a_command_keeps_its_verb_unless_it_directly_follows_one_with_the_same(fix, sentences):
    assert str(fix) == sentences


def test_flags_are_written_as_a_shell_takes_them():
    fix = run("restore", from_="my backup.db", dry_run=True, node=["n1", "n2"], c="x", name="", force=False)
    assert str(fix) == "run `restore --from 'my backup.db' --dry-run --node n1 --node n2 -c x`"


def test_empty_parts_leave_no_trace():
    assert not steps("", NO_FIX, by_hand(""))
    assert str(steps("", run("start"), NO_FIX)) == "run `start`"
    assert str(NO_FIX.then(run("start"))) == "run `start`"


def test_only_a_call_counts_as_a_task_of_the_fix():
    fix = by_hand("read what `deploy` prints").then(on_host("n1", "deploy")).then(run("start"))
    assert fix.has_task("start")
    assert not fix.has_task("deploy")
