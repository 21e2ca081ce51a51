"""`check --from` names the change that has broken a real Patroni or API server, and passes those that break nothing.

`make matrix PART=applications SEED=7` draws changes until 20 have broken an application. `CASES=all` tries all.

Any other value of `CASES` is a pattern for the changes' titles.

A *change* alters the settings or files of an application that works. Starting the real program shows whether that
breaks it. If so, a finding of `check --from` must *name* the changed setting or file. If not, the check must pass.
"""

import os
import random
import re
from dataclasses import dataclass

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import adopting
from tests.lab.fixture_types import NEWEST
from tests.matrix.applications.changes import ALIAS, Change, all_changes
from tests.matrix.applications.real_programs import ApiServer, Patroni, check_from, passing_nodes, program_log
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(2 * 3600)]

SEEDS = [int(seed) for seed in os.environ.get("SEED", "").split()] or [1]
CASES = os.environ.get("CASES", "")
MISTAKES = 20  # the run ends when this many changes have broken an application
NAMED_SHARE = 0.9  # the share of those changes that `check` must name


@dataclass(frozen=True)
class Outcome:
    change: Change
    works: bool
    codes: tuple
    """The exit codes of `check --from`: first while the application runs or fails, and then once it is stopped."""
    is_named: bool
    """Whether both runs of `check --from` have named the change."""

    @property
    def is_right(self):
        if self.works:
            return not any(self.codes)  # both checks have passed
        return self.is_named

    def __str__(self):
        state = "works" if self.works else f"broken, {'named' if self.is_named else 'not named'}"
        return f"{'ok  ' if self.is_right else 'MISS'} {self.change}: {state}, exits {self.codes}"


def try_change(cluster, change):
    """Start the changed application, and check it twice: as it is then, and once it is stopped."""
    works = change.application.start(cluster)
    log = "" if works else program_log(cluster)[-400:]
    running = check_from(cluster)
    execute(
        cluster.client,
        "systemctl kill -s KILL application; systemctl stop application; systemctl reset-failed",
    )
    stopped = check_from(cluster)
    is_named = all(is_change_named(done.json()["findings"], change) for done in (running, stopped))
    outcome = Outcome(change, works, (running.code, stopped.code), is_named)
    print(
        outcome,
        *(f"    {row['message']}" for row in stopped.json()["result"] if row["result"] != "pass"),
        sep="\n",
    )
    if not outcome.is_right:
        print(running, log, sep="\n")
    return outcome


def is_change_named(findings, change):
    """Whether a finding names the change. Findings from etcd's log do not count, because the log names no setting."""
    relevant = [finding for finding in findings if finding["code"] != "client-rejected"]
    texts = [f"{finding['problem']} {finding['evidence']}" for finding in relevant]
    # The name must end there: `--etcd-cert` would not be named by `--etcd-certfile`.
    return any(re.search(rf"{re.escape(name)}(?![\w-])", text) for name in change.names for text in texts)


@pytest.mark.parametrize("seed", SEEDS, ids="seed-{}".format)
def test_check_names_what_breaks_an_application_and_fails_for_none_that_works(cluster, seed, record_property):
    cluster.create_working(NEWEST, style="variables")
    adopting.attach(cluster.lab)
    # Some changes reach n1 by this other name.
    execute(cluster.client, 'echo "$1 $2" >>/etc/hosts', cluster.lab.nodes[0].address, ALIAS)
    for working in (Patroni.working(cluster), ApiServer.working(cluster)):
        assert working.start(cluster), program_log(cluster)
        done = check_from(cluster)
        assert done.json()["findings"] == []
        assert passing_nodes(done, "application.service") == ["n1", "n2", "n3"]

    changes = [change for change in all_changes(cluster) if CASES == "all" or re.search(CASES, str(change))]
    random.Random(seed).shuffle(changes)  # noqa: S311
    outcomes = []
    for change in changes:
        outcomes.append(try_change(cluster, change))
        if not CASES and sum(not outcome.works for outcome in outcomes) == MISTAKES:
            break

    broken = [outcome for outcome in outcomes if not outcome.works]
    named = sum(outcome.is_named for outcome in broken)
    with_exit_1 = sum(all(outcome.codes) for outcome in broken)
    false_alarms = [str(outcome) for outcome in outcomes if outcome.works and not outcome.is_right]
    score = f"{named} of {len(broken)} mistakes named, {with_exit_1} with exit 1"
    score += f"; {len(false_alarms)} of {len(outcomes) - len(broken)} working set-ups fail"
    record_property(SUMMARY_LINE, "\n".join([score, *map(str, outcomes)]))
    assert false_alarms == []
    assert named >= NAMED_SHARE * len(broken) > 0, score
