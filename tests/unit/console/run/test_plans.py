"""Plans as text and as documents.

With `diffs=False`, a plan is in its short form, as at the question before a run. A `width` means that it goes to a
terminal. There, a stage that repeats an earlier one for another host is folded into one line.
"""

from dataclasses import dataclass

from etcdctl_remote.console.run import plans
from etcdctl_remote.console.terminal.style import Paint, ansi, plain
from etcdctl_remote.plan.permit import Permit
from etcdctl_remote.plan.quorum_gate import Act, Intent, Risk
from etcdctl_remote.plan.step import Note, Plan, Progress, Stage
from etcdctl_remote.plan.traits import ShowsDiff
from etcdctl_remote.remote.host import Host

NEW_FILE_DIFF = (
    "--- /etc/etcd/e.env\n+++ /etc/etcd/e.env (new, 0644 root:root)\n@@ -0,0 +1,2 @@\n+A=1\n+B={node}"
)
# Replaces `--old-flag`. With the diff's own dash, that line begins like a header.
CHANGED_FILE_DIFF = "--- /u\n+++ /u\n@@ -3,2 +3,2 @@\n same\n---old-flag\n+--new-flag"


@dataclass(frozen=True)
class FakeStep(ShowsDiff):
    """A step that is only shown."""

    host: str
    title: str
    diff: str = ""

    disturbs = None

    def __str__(self) -> str:
        return self.title

    def run(self, host: Host, progress: Progress) -> None:
        raise AssertionError("a view runs nothing")


def on_all_hosts(title: str, diff: str = "") -> list[FakeStep]:
    """The same step on three hosts; `{node}` in the diff becomes the host."""
    return [FakeStep(node, title, diff.replace("{node}", node)) for node in ("n1", "n2", "n3")]


PLAN = Plan(
    "deploy demo: etcd 3.6.14",
    (
        Stage("Install", (*on_all_hosts("create user etcd"), *on_all_hosts("write e.env", NEW_FILE_DIFF))),
        Stage("Nothing here", ()),
        Stage(
            "Restart n2",
            (FakeStep("n2", "write the unit", CHANGED_FILE_DIFF), FakeStep("n2", "restart etcd")),
        ),
    ),
    notes=("an even number of nodes",),
)


def render(plan: Plan, paint: Paint = plain, *, diffs: bool = True) -> str:
    return plans.PlanView(plan, diffs=diffs).text(paint)


def test_the_question_shows_the_short_form() -> None:
    assert render(PLAN, diffs=False) == (
        "deploy demo: etcd 3.6.14\n"
        "note: an even number of nodes\n"
        "\n"
        "1. Install\n"
        "   n1 n2 n3  create user etcd\n"
        "   n1 n2 n3  write e.env\n"
        "\n"
        "2. Restart n2\n"
        "   n2  write the unit  +1 −1\n"
        "       --- /u\n"
        "       +++ /u\n"
        "       @@ -3,2 +3,2 @@\n"
        "        same\n"
        "       ---old-flag\n"
        "       +--new-flag\n"
        "   n2  restart etcd\n"
        "\n"
        "8 changes on 3 hosts"
    )


def test_the_plan_shows_every_diff() -> None:
    text = render(PLAN)
    assert "   n1 n2 n3  create user etcd\n   n1        write e.env  +2\n" in text
    for node in ("n1", "n2", "n3"):
        assert f"       +B={node}\n" in text


def test_long_changes_are_counted_in_the_question() -> None:
    """A long diff of an existing file would hide the plan."""
    diff = "--- /u\n+++ /u\n@@ -1,1 +1,14 @@\n-x\n" + "\n".join(f"+{i}" for i in range(12))
    plan = Plan("p", (Stage("s", (FakeStep("n1", "write /u", diff),)),))
    assert render(plan, diffs=False) == "p\n\n1. s\n   n1  write /u  +12 −1\n\n1 change on 1 host"


def test_empty_plan_prints_nothing_to_do() -> None:
    assert render(Plan("deploy demo")) == "deploy demo\nnothing to do"

    no_keys = Plan("restore", if_empty="no key is missing").then(Plan(""))
    assert render(no_keys) == "restore\nnothing to do: no key is missing"

    incomplete = Plan("recover demo", left_out=("n2", "n3"), incomplete=True)
    assert render(incomplete) == "recover demo\nnothing can be done yet; left out: n2 n3"


def test_colours_follow_the_diff() -> None:
    text = render(PLAN, ansi, diffs=False)
    assert "\x1b[31m---old-flag\x1b[0m" in text
    assert "\x1b[32m+--new-flag\x1b[0m" in text
    assert "\x1b[36m@@ -3,2 +3,2 @@\x1b[0m" in text
    assert "   \x1b[36mn1 n2 n3\x1b[0m  create user etcd" in text


def test_remote_text_in_diffs_is_harmless() -> None:
    """A file's old content comes from the host."""
    diff = "--- /u\n+++ /u\n@@ -1,1 +1,1 @@\n-\x1b[2Jold\n+new"
    plan = Plan("p", (Stage("s", (FakeStep("n1", "write /u", diff),)),))
    assert "\x1b" not in render(plan)
    assert "       -old\n" in render(plan)


def test_json_has_changes_notes_and_stages() -> None:
    """The shape that scripts rely on; `changes` counts steps, so 0 means nothing to do."""
    document = plans.document(PLAN)
    assert document["changes"] == 8
    assert document["notes"] == ["an even number of nodes"]
    stages = document["stages"]
    assert isinstance(stages, list)
    assert [stage["title"] for stage in stages] == ["Install", "Restart n2"]
    assert stages[1]["steps"] == [
        {"host": "n2", "step": "write the unit", "diff": CHANGED_FILE_DIFF},
        {"host": "n2", "step": "restart etcd", "diff": ""},
    ]

    assert plans.document(Plan("p")) == {
        "changes": 0,
        "notes": [],
        "risks": [],
        "risk_codes": [],
        "dangers": [],
        "danger_codes": [],
        "confirm": False,
        "allow": [],
        "stages": [],
    }


def test_counting_leaves_the_headers_out() -> None:
    """A header's `---` and `+++` do not count, but a changed line that begins with dashes does."""
    assert plans.count_changes(CHANGED_FILE_DIFF) == "+1 −1"
    hidden_key = "/etc/k: 0640 root:etcd (private key, not shown)"
    assert plans.count_changes(f"{CHANGED_FILE_DIFF}\n{NEW_FILE_DIFF}\n{hidden_key}") == "+3 −1"
    assert plans.count_changes(hidden_key) == ""


def test_json_lists_risks_and_whether_the_cluster_name_is_needed() -> None:
    # Return the document's risks, and whether the operator must type the cluster's name.
    def answer_for(*risks: Risk) -> tuple[object, object]:
        gate = Permit((Intent(Act.RESTART, "n1"),), frozenset(risks))
        document = plans.document(
            Plan("p", (Stage("Restart n1", (FakeStep("n1", "restart etcd"),), gate=gate),))
        )
        return document["risks"], document["confirm"]

    # SPARE comes with every restart among three members, so it does not need the name.
    assert answer_for(Risk.SPARE) == ([Risk.SPARE.value], False)
    assert answer_for(Risk.SPARE, Risk.OUTAGE) == ([Risk.SPARE.value, Risk.OUTAGE.value], True)


def test_each_risk_has_its_code_beside_the_sentence_that_the_screen_shows() -> None:
    gate = Permit((Intent(Act.RESTART, "n1"),), frozenset(Risk))
    plan = Plan("p", (Stage("Restart n1", (FakeStep("n1", "restart etcd"),), gate=gate),))
    document = plans.document(plan)
    assert document["risk_codes"] == ["spare-in-use", "no-spare", "outage"]
    assert document["risks"] == [risk.value for risk in Risk]
    assert f"warning: {Risk.OUTAGE.value}" in render(plan)


def test_only_stages_that_read_the_same_are_folded_and_only_on_a_terminal():
    steps = [
        FakeStep(f"n{number}", "move data aside" if number == 5 else "write a file") for number in range(1, 8)
    ]
    plan = Plan("p", tuple(Stage(f"Prepare {step.host}", (step,)) for step in steps))
    text = plans.PlanView(plan, diffs=False).text(width=80)
    assert "4. Prepare n4 (like 1)\n\n5. Prepare n5\n   n5  move data aside\n6. Prepare n6 (like 1)" in text

    with_diffs = plans.PlanView(plan, diffs=True).text(width=80)
    in_a_pipe = plans.PlanView(plan, diffs=False).text()
    assert "like" not in with_diffs + in_a_pipe


def test_a_stage_that_reverts_another_edit_is_not_folded():
    steps = [
        # Seven equal steps, but on n2 the step also undoes an edit by hand.
        FakeStep(f"n{n}", "write a file", "@@ -1 +1 @@\n-by hand\n+new" if n == 2 else "")
        for n in range(1, 8)
    ]
    plan = Plan("p", tuple(Stage(f"Prepare {step.host}", (step,)) for step in steps))
    text = plans.PlanView(plan, diffs=False).text(width=80)
    assert "2. Prepare n2\n" in text
    assert text.endswith("--diff shows every step")


def test_loss_warning_comes_last_and_needs_no_cluster_name():
    # A loss says what the plan can cost, such as data.
    plan = Plan("p", notes=(Note.loss("history is lost"), "a remark"))
    assert render(plan) == "p\nnote: a remark\nnothing to do\n\nwarning: history is lost"
    assert plans.document(plan)["notes"] == ["history is lost", "a remark"]
    assert plans.document(plan)["confirm"] is False


def test_a_loss_is_shown_although_the_plan_lacks_the_danger_that_it_restates():
    """A note that `restates` a danger is shown in its place. This plan has only the note."""
    assert plans.losses(Plan("p", notes=(Note.loss("no service", restates=Risk.OUTAGE.value),))) == [
        "no service"
    ]


def test_an_outline_hides_no_changed_setting():
    """An outline shows only the title and the hosts of a stage, unless the stage changes a setting."""
    unit = FakeStep("n1", "write the unit", "@@ -1 +1 @@\n-Nice=0\n+Nice=5")
    plan = Plan("p", (Stage("Stop", (FakeStep("n1", "stop etcd"),)), Stage("Switch", (unit,)))).as_outline()
    text = plans.PlanView(plan, diffs=False).text(width=80)
    assert "1. Stop (n1)\n\n2. Switch\n   n1  write the unit\n       Nice: 0 → 5" in text
