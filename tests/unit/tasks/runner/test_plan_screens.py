"""What the operator reads before the question, and in a dry run.

A plan with *dangers* asks the operator to type the cluster's name, unless `--confirm` gave it. `Consent` asks that question.
"""

from dataclasses import replace
from io import StringIO

import pytest

from etcdctl_remote.console.run.plans import PlanView, document
from etcdctl_remote.console.run.progress import progress
from etcdctl_remote.console.terminal.ask import TerminalAsker
from etcdctl_remote.console.terminal.output import Output
from etcdctl_remote.features.adoption import take_over
from etcdctl_remote.features.deploy.start_stop import plan_stop
from etcdctl_remote.plan.events import StageStarted
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.tasks.runner.running import ChangeFlags, consent_on, show_dry_run
from etcdctl_remote.values.codes import Coded
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.rebuilds import new_operator
from tests.unit.console.streams import Terminal
from tests.unit.features.adoption.installations import installation

ONE_SCREEN = 24  # lines
DANGEROUS = Plan("title").with_dangers([Coded("loses-writes", "writes are lost")]).with_notes(["a remark"])


def dry_run(plan, **flags):
    """Return the text that a dry run writes to a pipe."""
    pipe = StringIO()
    show_dry_run(
        Output(stdout=pipe), plan, ChangeFlags(inventory="", output="text", yes=False, dry_run=True, **flags)
    )
    return pipe.getvalue()


def test_the_loss_is_shown_once_and_right_above_the_question():
    out = Output(stderr=Terminal(), environ={"NO_COLOR": "1", "COLUMNS": "80"})
    consent = consent_on(out, yes=False, dry_run=False)
    # The operator types `demo`.
    consent = replace(consent, cluster="demo", asker=TerminalAsker(out, Terminal("demo\n")))
    with progress(out) as listen:
        # The progress display is running when the question comes.
        listen(StageStarted(number=0, total=0, title="Try the backup", hosts=("laptop",)))
        assert consent.obtain(DANGEROUS)
    text = out.stderr.getvalue()
    assert text.endswith("warning: writes are lost\nType the name of the cluster (demo) to continue: ")
    assert text.count("writes are lost") == 1


def test_confirm_is_asked_for_only_if_it_was_not_given():
    out = Output(stderr=StringIO())
    consent = replace(consent_on(out, yes=False, dry_run=False), cluster="demo", confirm="demo")
    assert consent.obtain(DANGEROUS)
    assert "--confirm" not in out.stderr.getvalue()
    assert "asks for the cluster's name" not in dry_run(DANGEROUS, confirm="demo")
    assert "asks for the cluster's name" in dry_run(DANGEROUS)


@pytest.mark.parametrize("kind", ["ours", "attached"])
def test_a_restore_and_its_undo_are_short_and_end_with_the_lost_data(kind, tmp_path, monkeypatch):
    # A simulated cluster. `restore()` and `undo()` return the plans of those tasks.
    operator = new_operator(kind, tmp_path, monkeypatch)
    for plan in (operator.restore(), operator.undo()):
        for text in (dry_run(plan), PlanView(plan, diffs=False).text(width=80)):
            assert len(text.splitlines()) <= ONE_SCREEN
            assert text.splitlines()[-1].startswith("warning: all data written to demo")
            assert text.count("will be lost") == text.count("unavailable") == 1
        everything = dry_run(plan, diff=True)
        assert all(str(step) in everything for step in plan.steps)
        assert document(plan)["danger_codes"] == ["loses-writes", "outage"]
        assert any("will be lost" in note for note in document(plan)["notes"])


def test_stop_names_its_outage_once(tmp_path):
    desired = desired_cluster(tmp_path)
    text = dry_run(plan_stop(desired.cluster, deployed_world(desired).observe(), desired.generation))
    assert text.splitlines()[-1].startswith("warning: every client of demo stops working")
    assert text.count("unavailable") == 1


def test_an_adoption_shows_its_files_only_with_diff(tmp_path):
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    # Make the hosts look like another tool's: none of our files, and a unit to take over.
    hosts = {name: replace(host, paths={}, old_unit="etcd.service") for name, host in state.hosts.items()}
    members = {name: installation(number) for number, name in enumerate(hosts, 1)}
    plan = take_over.plan(desired, replace(state, hosts=hosts), members)
    assert len(dry_run(plan).splitlines()) <= ONE_SCREEN
    assert "--diff shows every step" in dry_run(plan)
    assert "+Type=notify" in dry_run(plan, diff=True)
