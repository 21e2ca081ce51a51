"""Whichever advised command the operator runs, a killed rebuild ends either finished or undone.

A *rebuild* is a restore, a recovery, an undo or a change of all addresses. From each kill point, `assert_ends_well` follows
every advice of `status`. The cluster must then be as it was before the command, or as after an uninterrupted run.
The backups are older than `auth: true`, or than the clients' passwords. So a test fails if a rebuild skips its last steps,
which turn auth on and give the clients access again.

`terminal.run` runs a command line on simulated hosts, and `terminal.must` also requires its success. A kill point, or
moment, is the saved state of a run that was killed there; `terminal.return_to` loads it.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.console.terminal.ask import TerminalAsker
from etcdctl_remote.features.backups.fetch import FetchedBackup
from etcdctl_remote.features.clients.deliver import GRANT, UNREAD_USERS
from etcdctl_remote.features.recovery import other_members
from etcdctl_remote.features.recovery import restore as restore_module
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.tasks import recovery
from tests import exit_codes
from tests.simulation.absences import assert_ends_well_without
from tests.simulation.accounts import accounts_in
from tests.simulation.endings import (
    UNDO,
    Rebuild,
    allow_rebuilds,
    commands_in,
    deployed_site,
    fetched_backup,
    take_simulated_backups,
)
from tests.unit.features.backups.stored.manifests import manifest


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    terminal = deployed_site(tmp_path, monkeypatch, with_auth=False)
    back_up = take_simulated_backups(terminal, tmp_path, monkeypatch)

    def live():
        allow_rebuilds(terminal.world)
        back_up("before-auth")
        terminal.edit("auth: false", "auth: true")
        terminal.must("deploy")
        back_up("old-passwords")
        terminal.must("rotate-certs --passwords")
        terminal.world.write("second")

    terminal.prepare_once("two backups", live)
    return terminal


# Each function of `REBUILDS` prepares the cluster, and returns the command that the test kills.
def restore_before_auth(terminal):
    return "restore --from before-auth"


def restore_old_passwords(terminal):
    return "restore --from old-passwords"


def undo(terminal):
    terminal.must("restore --from before-auth")
    terminal.must("rotate-certs --passwords")
    return UNDO


def undo_by_renames(terminal):
    """Kill a restore once one host has moved its data aside. The undo then only renames that data back."""
    moments = terminal.kill_points("restore --from before-auth")
    # `kept` has the data that was moved aside.
    terminal.return_to(next(moment for moment in moments if moment.world.snapshots.kept))
    return UNDO


def recover(terminal):
    for name in ("n1", "n3"):
        terminal.world.stop(name)
        terminal.world.machines[name].log = None
    return "recover"


def readdress(terminal):
    terminal.edit("10.0.0.", "10.1.0.")
    world = terminal.world
    world.stop_all()
    for machine in world.machines.values():
        machine.peer = machine.peer.replace("10.0.0.", "10.1.0.")
        world.start(machine.name)
    return "readdress"


REBUILDS = [restore_before_auth, restore_old_passwords, undo, undo_by_renames, recover, readdress]


@pytest.mark.long
@pytest.mark.parametrize("prepare", REBUILDS)
def test_every_advised_command_ends_a_killed_rebuild(terminal, prepare):
    rebuild = Rebuild(terminal, prepare(terminal))
    rebuild.assert_ends_well(rebuild.kill_points)


@pytest.mark.long
@pytest.mark.parametrize("host", ["n1", "n2", "n3", "db1", "app1"])
@pytest.mark.parametrize("prepare", REBUILDS)
def test_advice_ends_a_killed_rebuild_while_a_host_is_away(terminal, prepare, host):
    rebuild = Rebuild(terminal, prepare(terminal))
    assert_ends_well_without(host, rebuild, rebuild.kill_points)


@pytest.mark.slow
def test_start_turns_auth_on_after_a_restore_that_was_killed_once_its_members_ran(terminal):
    rebuild = Rebuild(terminal, restore_before_auth(terminal))
    starts = [moment for moment in rebuild.kill_points if moment.title.endswith("start etcd")]
    rebuild.assert_ends_well(starts[-1:])


@pytest.mark.slow
def test_status_leaves_auth_to_the_command_that_ends_a_restore(terminal):
    terminal.kill_after(restore_before_auth(terminal), "start etcd", skip=2)
    status = terminal.must("status -o json").json()
    auth_advice = status["advice"][status["advice_codes"].index("auth-off")]
    assert commands_in([auth_advice]) == ["start"]


@pytest.mark.slow
def test_start_says_that_it_may_skip_its_steps_for_auth_only_while_it_cannot_read_the_users(terminal):
    moments = terminal.kill_points(restore_before_auth(terminal))
    starts = [place for place, moment in enumerate(moments) if moment.title.endswith("start etcd")]
    # Before the first start, and after the last.
    for place, is_down in ((starts[0] - 1, True), (starts[-1], False)):
        terminal.return_to(moments[place])
        plan = terminal.must("start -n -o json").json()
        # `GRANT` gives the clients access. `UNREAD_USERS` says that such steps may turn out to be done already.
        assert GRANT in [stage["title"] for stage in plan["stages"]]
        assert (UNREAD_USERS.text in plan["notes"]) == is_down


def boot(terminal):
    for name in terminal.world.machines:
        terminal.world.start(name)


@pytest.mark.slow
@pytest.mark.parametrize("mishap", [lambda terminal: None, boot], ids=["stopped", "booted"])
def test_advice_moves_the_last_member_which_has_its_new_data_but_its_old_unit(terminal, mishap):
    rebuild = Rebuild(terminal, readdress(terminal))
    rebuild.assert_ends_well(
        [moment for moment in rebuild.kill_points if "after n3: move" in moment.title], mishap
    )


@pytest.mark.slow
def test_the_last_line_of_an_undo_says_whether_it_has_replaced_data(terminal):
    terminal.must(restore_before_auth(terminal))
    terminal.kill_after(restore_old_passwords(terminal), "restore the snapshot")
    # The first undo only ends the killed restore, which had moved no data. The second undoes the earlier restore.
    assert "this run has replaced no data" in terminal.must(UNDO).out
    assert "the cluster runs with the data from before the restore" in terminal.must(UNDO).out


@pytest.mark.slow
def test_the_run_that_finishes_an_undo_says_that_the_previous_data_is_back(terminal):
    terminal.must(restore_before_auth(terminal))
    terminal.kill_after(UNDO, "n3: start")
    assert "the cluster runs with the data from before the restore" in terminal.must(UNDO).out


@pytest.mark.slow
def test_a_host_that_missed_the_end_of_an_undo_is_one_member_to_replace(terminal):
    rebuild = Rebuild(terminal, undo(terminal))
    moments = [moment for moment in rebuild.kill_points if "after n2: move" in moment.title]
    assert_ends_well_without("n3", rebuild, moments)
    assert "$ replace-node --name n3" in "\n".join(terminal.transcript)


@pytest.fixture
def script(terminal, monkeypatch):
    """Return a function that runs a command as a script does: with `--confirm`, and without a terminal."""

    def run(line):
        with monkeypatch.context() as patch:
            patch.setattr(TerminalAsker, "present", False)
            return terminal.run(f"{line} --confirm demo")

    return run


def fail_for_a_client(terminal, script, line):
    """Run a command that exits 1 because a client's host is away. Then the key `since` is written."""
    terminal.world.site.take_away("app1")
    assert script(line).code == exit_codes.FAILED, terminal.transcript[-1]
    terminal.world.write("since")


@pytest.mark.slow
def test_a_restore_that_failed_for_a_client_is_not_repeated_until_deploy_has_run(terminal, script):
    fresh_checkout = terminal.save().folder
    restore = restore_old_passwords(terminal)
    fail_for_a_client(terminal, script, restore)
    assert terminal.must("status -o json").json()["advice_codes"] == []
    assert script("deploy").code == exit_codes.FAILED
    assert script(restore).code == exit_codes.REFUSED

    terminal.world.site.bring_back("app1")
    terminal.return_to(replace(terminal.save(), folder=fresh_checkout))
    retried = script(f"{restore} -o json")
    assert (retried.code, retried.json()["error_code"]) == (exit_codes.REFUSED, "repeats-restore")
    assert "run `deploy" in retried.err
    assert script("deploy").code == 0
    assert "since" in terminal.world.acknowledged
    assert script(restore).code == 0
    assert "since" not in terminal.world.acknowledged


@pytest.mark.slow
@pytest.mark.parametrize(
    "line", ["restore --from before-auth", "restore --from old-passwords --allow repeats-restore", UNDO]
)
def test_a_restore_that_failed_for_a_client_does_not_block_a_deliberate_one(terminal, script, line):
    fail_for_a_client(terminal, script, restore_old_passwords(terminal))
    terminal.world.site.bring_back("app1")
    assert script(line).code == 0, terminal.transcript[-1]
    assert "since" not in terminal.world.acknowledged


@pytest.mark.slow
def test_a_retry_that_takes_a_newer_backup_is_a_repetition_too(terminal, script, monkeypatch, tmp_path):
    terminal.kill_after(restore_old_passwords(terminal), "data is in place", skip=2)
    # Cron takes a backup of the restored data, which `latest` then means.
    (restored_id,) = terminal.world.observe().cluster_ids
    newer = FetchedBackup(
        fetched_backup(terminal, tmp_path, "old-passwords").path,
        "newer",
        replace(manifest(), cluster_id=restored_id),
    )
    monkeypatch.setattr(recovery, "choose_backup", lambda *_, **__: newer)
    monkeypatch.setattr(restore_module, "better_copies", lambda *_, **__: Plan(""))
    terminal.world.write("since")
    retried = script("restore --from latest")
    assert retried.code == exit_codes.REFUSED, terminal.transcript[-1]
    assert "run `start" in retried.err


@pytest.mark.slow
def test_a_restore_whose_end_only_one_host_has_recorded_is_not_repeated(terminal, script):
    restore = restore_old_passwords(terminal)
    terminal.kill_after(restore, "that the task has finished")
    terminal.world.write("since")
    assert script(restore).code == exit_codes.REFUSED
    assert script("deploy").code == 0
    assert script(restore).code == 0


@pytest.mark.slow
@pytest.mark.parametrize("prepare", [undo, recover])
def test_the_retry_of_an_undo_or_a_recovery_keeps_newer_writes(terminal, script, prepare):
    line = prepare(terminal)
    fail_for_a_client(terminal, script, line)
    assert script(line).code == exit_codes.REFUSED
    assert "since" in terminal.world.acknowledged


@pytest.mark.slow
def test_the_undo_of_a_preparation_does_not_fail_for_a_client(terminal, script):
    """A script would try again, and so undo the restore before."""
    terminal.must(restore_before_auth(terminal))
    terminal.kill_after(restore_old_passwords(terminal), "restore the snapshot")
    terminal.world.site.take_away("app1")
    assert script(UNDO).code == 0, terminal.transcript[-1]


@pytest.mark.slow
def test_status_says_at_each_step_of_a_change_of_passwords_that_the_old_one_works(terminal):
    *moments, finished = terminal.kill_points("rotate-certs --passwords")
    for moment in (*moments, finished):
        terminal.return_to(moment)
        expected = [] if moment is finished else ["password-change-unfinished"]
        assert terminal.must("status -o json").json()["advice_codes"] == expected, moment.title


@pytest.mark.slow
@pytest.mark.parametrize(("change", "code"), [("--passwords", "auth-off"), ("--ca", "not-checked")])
def test_an_outdated_folder_is_told_to_catch_up_before_it_ends_a_restore(terminal, change, code):
    outdated = terminal.save()
    terminal.must(f"rotate-certs {change}")
    terminal.kill_after(restore_before_auth(terminal), "that the data is in place", skip=2)
    # The hosts have the restored data, but the operator's folder is the one from before `rotate-certs`.
    terminal.return_to(replace(terminal.save(), folder=outdated.folder))
    status = terminal.must("status -o json").json()
    assert code in status["advice_codes"]
    started = terminal.run("start")
    assert started.code == exit_codes.FAILED
    for message in (status["advice"][0], started.err):
        assert message.index("`certs.restore --from-hosts") < message.index("`start")


def test_script_does_not_turn_auth_off_with_an_older_backup(terminal):
    restore = "restore --from before-auth --confirm demo"
    terminal.edit("auth: true\n", "")

    refused = terminal.run_as_script(restore)

    assert refused.code == exit_codes.REFUSED
    assert "--allow lets-in" in refused.err
    assert accounts_in(terminal.world.acknowledged).enabled

    # With the advised setting, the restore ends with auth on.
    terminal.edit("clients:\n", "auth: true\nclients:\n")
    assert terminal.run_as_script(restore).code == 0, terminal.transcript[-1]
    assert accounts_in(terminal.world.acknowledged).enabled


@pytest.mark.parametrize("command", ["restore --from old-passwords", "recover"])
def test_a_rebuild_leaves_out_a_marked_node_and_later_tasks_ignore_it(terminal, command, monkeypatch):
    monkeypatch.setattr(other_members, "request_peer_url", lambda *_: (None, ""))  # n3 does not answer
    terminal.world.site.take_away("n3")
    terminal.world.stop("n1")
    terminal.world.machines["n1"].log = None
    del terminal.world.machines["n3"]
    terminal.edit("n3: 10.0.0.3", "n3: {address: 10.0.0.3, remove: true}")
    terminal.must(command)
    assert terminal.world.observe().serving.keys() == {"n1", "n2"}
    assert "n3" not in terminal.must("plan").out
    assert "keys-still-work" in terminal.must("status -o json").out


def test_recover_does_not_pass_over_a_marked_node_that_has_the_last_write(terminal, monkeypatch):
    monkeypatch.setattr(other_members, "request_peer_url", lambda *_: (None, ""))  # n3 is stopped
    terminal.world.stop("n1")
    terminal.world.write("third")
    for name in ("n2", "n3"):
        terminal.world.stop(name)
    terminal.world.machines["n2"].log = None
    terminal.edit("n3: 10.0.0.3", "n3: {address: 10.0.0.3, remove: true}")
    answer = terminal.run_as_script("recover --confirm demo")
    assert answer.code == exit_codes.REFUSED
    assert "gives-up-writes: n3 still has its data" in answer.err
