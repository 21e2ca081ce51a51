"""Run the tasks of an attached cluster as an operator does."""

import shutil
from contextlib import contextmanager
from dataclasses import replace

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes
from tests.attached_commands import refused_commands
from tests.waiting import until

from . import adopting, drive, installers, killing
from .follow_advice import TASKS, next_command, run_and_confirm
from .installers import INSTALLERS, installed_cluster


def run(lab, command, code=0):
    """Run a task. Its output must not advise a task that attached clusters refuse."""
    return _check_run(command, drive.run(lab, *command.split()), code)


def ends(lab, exit_code, command, codes=""):
    """Do the same with `-o json`, and assert that the task gives these codes, which spaces separate."""
    return _check_run(command, drive.ends(lab, exit_code, *command.split(), codes=codes), exit_code)


def refused(lab, command, codes=""):
    return ends(lab, exit_codes.REFUSED, command, codes)


def run_advised(lab, command):
    """Run an advised task, and answer its question."""
    return _check_run(command, run_and_confirm(lab, *command.split()), code=0)


def _check_run(command, done, code):
    print(f"$ {command}\n{done}")  # shown if the test then fails
    assert done.code == code, done
    assert refused_commands(done.out + done.err) == [], done
    return done


def kill_after(lab, step, command):
    """Kill a task once all hosts have done the step with this title."""
    done = drive.run(lab, "all", step, "held", *command.split(), program=killing.PROGRAM_KILLED_AT)
    assert done.code == killing.KILLED, done


def reports_unfinished_run(lab):
    return any(code.endswith("-unfinished") for code in drive.document(lab, "status")["advice_codes"])


def owners_files(lab):
    """List all programs and settings on the nodes, without our records."""
    return {line for line in adopting.files(lab) if ": var/lib/etcdctl-remote" not in line}


def status(lab):
    return run(lab, "status -o json").json()


def await_healthy(lab):
    until(lambda: status(lab)["state"] == "healthy", "a healthy cluster", pause=1.0)
    assert status(lab)["advice"] == []


def follow_status(lab):
    """Type the first command that `status` advises, and return it."""
    command = next_command(status(lab)["advice"], lab)
    if command.words[0] in TASKS:
        run_advised(lab, command.text)
    else:
        execute(lab.node(command.host) if command.host else lab.nodes[0], command.text)
    return command.text


def save_stopped(lab):
    """Save the data of a stopped cluster, and return the backup's name. It is unconfirmed, so the task exits 1."""
    backup = ends(lab, exit_codes.FAILED, "backup", codes="backup-unconfirmed").json()
    assert backup["drilled"]
    return backup["name"]


def remove_local_files(lab):
    """Remove the inventory and all that tasks have stored beside it."""
    lab.inventory.unlink(missing_ok=True)
    journal_path(lab.inventory).unlink(missing_ok=True)
    for name in ("backups", "certs"):
        shutil.rmtree(lab.inventory.with_name(name), ignore_errors=True)


def run_read_only_tasks(lab):
    """Run every read-only task, and return the runs. The hosts must not change, and no key may be copied from them."""
    before = adopting.files(lab), processes(lab)
    tasks = (
        "status",
        "health",
        "members",
        "logs --lines 3",
        "usage",
        "compare",
        "versions",
        "certs",
        "alarms",
    )
    tasks += ("backup -o json", "backup.verify", "overview")
    runs = {task.split()[0]: run(lab, task) for task in tasks}

    assert runs["backup"].json()["drilled"]
    assert len({line.split()[0] for line in runs["health"].out.splitlines()}) == len(lab.nodes)
    assert len(runs["logs"].out.splitlines()) == 3 * len(lab.nodes)

    runs["diagnose"] = drive.run(lab, "diagnose", "-o", "json")
    assert runs["diagnose"].json()["timeline"], runs["diagnose"]  # it has found etcd's log
    watch_until_healthy(lab)

    assert (adopting.files(lab), processes(lab)) == before
    stored = {path.name for path in (lab.inventory.parent / "certs").rglob("*") if path.is_file()}
    assert stored <= {".gitignore", ".lock", "backups.key"}
    return runs


def watch_until_healthy(lab):
    watch = drive.start(lab, "status", "--watch")
    try:
        assert any(" healthy" in line for line in watch.stdout)
    finally:
        drive.interrupt(watch)


def processes(lab):
    return each(lab.nodes, lambda node: execute(node, "pgrep -x etcd; :").split())


@contextmanager
def changed_after_backup(lab, name, folder, attached_by=drive.PROGRAM):
    """Attach, back up, and then change the key `precious` from `kept` to `later`. Yield the owner's etcdctl."""
    installer = replace(INSTALLERS[name], nodes=3)

    def etcdctl(*words):
        return installers.etcdctl(lab.nodes[0], installer, *words).split()[-1]

    with installed_cluster(lab, installer, folder):
        adopting.attach(lab, program=attached_by)
        run(lab, "backup")
        etcdctl("put", "precious", "later")
        before = owners_files(lab)
        yield etcdctl
        assert owners_files(lab) == before
        await_healthy(lab)
