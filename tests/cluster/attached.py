"""Run the tasks of an attached cluster as an operator does."""

from __future__ import annotations

import shutil
from contextlib import contextmanager
from dataclasses import replace

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import each
from etcdctl_remote.plan.journal_entries import beside
from tests.attached_commands import refused_commands
from tests.waiting import until

from . import adopting, drive, installers, killing
from .follow_advice import TASKS, answered, next_command
from .installers import INSTALLERS, installed


def run(lab, command, code=0):
    """Run a task. What it prints must name no task that would be refused."""
    return _checked(command, drive.run(lab, *command.split()), code)


def obey(lab, command):
    """Run an advised task, and answer its question."""
    return _checked(command, answered(lab, *command.split()), 0)


def _checked(command, done, code):
    print(f"$ {command}\n{done}")  # shown if the test then fails
    assert done.code == code, done
    assert refused_commands(done.out + done.err) == [], done
    return done


def kill_after(lab, step, command):
    """Kill a task once all hosts have done the step with this title."""
    done = drive.run(lab, "all", step, "held", *command.split(), program=killing.CUT)
    assert done.code == killing.KILLED, done


def says_unfinished(lab):
    return "has not finished" in " ".join(drive.run(lab, "status", "-o", "json").json()["advice"])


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
        obey(lab, command.text)
    else:
        execute(lab.node(command.host) if command.host else lab.nodes[0], command.text)
    return command.text


def save_stopped(lab):
    """Save the data of a stopped cluster, and return the backup's name. It is unconfirmed, so the task exits 1."""
    saved = run(lab, "backup", 1).out
    assert "test restore passed" in saved
    return saved.partition(":")[0]


def forget(lab):
    """Remove the inventory and all that tasks have stored beside it."""
    lab.inventory.unlink(missing_ok=True)
    beside(lab.inventory).unlink(missing_ok=True)
    for name in ("backups", "certs"):
        shutil.rmtree(lab.inventory.with_name(name), ignore_errors=True)


def look_with_every_task(lab):
    """Return what each task printed. The hosts stay as they were, and none of their keys comes here."""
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
    said = {task.split()[0]: run(lab, task) for task in (*tasks, "backup", "backup.verify", "overview")}
    assert "test restore passed" in said["backup"].out
    assert len({line.split()[0] for line in said["health"].out.splitlines()}) == len(lab.nodes)
    assert len(said["logs"].out.splitlines()) == 3 * len(lab.nodes)
    said["diagnose"] = drive.run(lab, "diagnose")
    print(said["diagnose"])
    assert "is elected leader" in said["diagnose"].out
    watch_until_healthy(lab)
    assert (adopting.files(lab), processes(lab)) == before
    stored = {path.name for path in (lab.inventory.parent / "certs").rglob("*") if path.is_file()}
    assert stored <= {".gitignore", ".lock", "backups.key"}
    return said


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
    """Yield the owner's etcdctl. `precious` was `kept` in the backup, and is `later` now."""
    installer = replace(INSTALLERS[name], nodes=3)

    def etcdctl(*words):
        return installers.etcdctl(lab.nodes[0], installer, *words).split()[-1]

    with installed(lab, installer, folder):
        adopting.attach(lab, program=attached_by)
        run(lab, "backup")
        etcdctl("put", "precious", "later")
        before = owners_files(lab)
        yield etcdctl
        assert owners_files(lab) == before
        await_healthy(lab)
