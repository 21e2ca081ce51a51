"""A restore, and its undo, under clients that watch every member, as API servers do.

A restore raises the revision and marks all earlier ones as compacted. So each watcher gets the error "revision has been
compacted", which tells it to list all keys again.
"""

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from etcdctl_remote.features.recovery.revisions import RESTART
from tests import exit_codes
from tests.cluster import clients, drive, invariants, saved_cluster
from tests.cluster.matrix import WRITE_PAUSE
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

WATCHERS = 2
WATCH = """rm -rf /run/watch; mkdir /run/watch; cd /run/watch; n=0; while [ $((n += 1)) -le "$1" ]; do
  setsid etcdctl.sh watch --prefix '' >$n 2>&1 </dev/null & done
until [ $(grep -l PUT * | wc -l) = "$1" ]; do etcdctl.sh put watched now >/dev/null; done; date +%s"""
"""Starts $1 watches, each with its own output file, and waits until each has received an event. Prints the time."""
AWAIT_COMPACTED = """cd /run/watch; tries=60
until [ $(grep -l 'revision has been compacted' * | wc -l) = "$1" ]; do
  [ $((tries -= 1)) -gt 0 ] || { tail -n 3 *; exit 1; }; sleep 1
done"""
"""Waits until every watcher has been told to list again. A client that lost its member reconnects slowly."""
COUNT_KILLS = "journalctl -q -u etcd.service --no-pager -o cat --since \"@$1\" | grep -c 'status=9/KILL'"
"""Counts how often etcd was killed since the time $1."""


def run_under_watchers(lab: Lab, *words: str) -> None:
    """Run a task while clients watch. It must not wait for them, and each must be told to list again."""
    began = each(lab.nodes, lambda node: execute(node, WATCH, str(WATCHERS)).strip())
    done = drive.must(lab, *words)
    for node, since in zip(lab.nodes, began, strict=True):
        # Under watchers etcd takes seven seconds to stop, so the task must have killed it, exactly once.
        assert execute(node, COUNT_KILLS, since).strip() == "1", f"{node.name} was given its seven seconds"
        execute(node, AWAIT_COMPACTED, str(WATCHERS))
    invariants.assert_consistent(lab.nodes)
    assert RESTART not in done.err  # the advice to restart all watchers


def test_watchers_see_only_rising_revisions_across_restore_and_undo(
    lab3: Lab, tmp_path: Path, record_property: Callable[[str, object], None]
) -> None:
    saved_cluster.restore(lab3)
    first, _, third = lab3.nodes
    clients.equip(lab3, tmp_path)
    drive.document(lab3, "backup")
    drive.put(first, "after", "the backup")
    with clients.writing(lab3, tmp_path, retry=True, pause=WRITE_PAUSE, wait=1.0) as writes:
        run_under_watchers(lab3, "restore", "--from", "latest", "--confirm", lab3.name)
    record_property(SUMMARY_LINE, f"restore under watchers: {clients.summary(writes)}")
    assert drive.get(third, "after") == ""

    drive.put(first, "since", "the restore")
    run_under_watchers(lab3, "restore", "--undo", "--confirm", lab3.name)
    assert (drive.get(third, "after"), drive.get(third, "since")) == ("the backup", "")
    drive.assert_converged(lab3)

    # A second undo is refused. It names the folder with the data that the first undo moved aside.
    second_undo = drive.run(lab3, "restore", "--undo", "--confirm", lab3.name)
    assert second_undo.code == exit_codes.REFUSED, second_undo
    (copy,) = re.findall(r"`restore --from (\S+-undone)`", second_undo.err)
    drive.must(lab3, "restore", "--from", copy, "--confirm", lab3.name, "--allow", "unverified-backup")
    assert drive.get(third, "since") == "the restore"
    invariants.assert_consistent(lab3.nodes)


def test_undo_rebuilds_data_that_has_auth_on_and_no_user_of_ours(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    first, _, third = lab3.nodes
    drive.document(lab3, "backup")
    drive.put(first, "after", "the backup")
    for words in ("user add root --new-user-password=secret", "user grant-role root root", "auth enable"):
        execute(first, f"etcdctl.sh {words}")
    drive.must(lab3, "restore", "--from", "latest", "--confirm", lab3.name, "--allow", "lets-in")
    assert drive.get(third, "after") == ""

    assert "revisions-go-back" not in drive.ends(lab3, 0, "restore", "--undo", "--confirm", lab3.name).codes
    output = execute(third, "etcdctl.sh --user root:secret get --print-value-only after")
    assert output.strip() == "the backup"
