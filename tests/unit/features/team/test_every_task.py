"""A folder has an older value of a key, or one that was never deployed. A task refuses, or does not apply that value.

This takes one key of each section. `maintain/test_every_key.py` takes all keys, for cron's task.
"""

from collections.abc import Callable
from dataclasses import dataclass

import pytest

from etcdctl_remote.features.backups import first_backup
from etcdctl_remote.tasks.collection import all_tasks
from tests import exit_codes
from tests.simulation.endings import allow_rebuilds, take_simulated_backups
from tests.simulation.two_folders import differences, readers, two_folders
from tests.unit.features.team.edits import EDITS, KEYS


def lose_two(site):
    for name in ("n1", "n3"):
        site.world.stop(name)
        site.world.machines[name].log = None


@dataclass(frozen=True)
class Task:
    line: str
    applies: tuple[str, ...] = ()
    """The prefixes of the keys that the manual lets it apply."""
    prepare: Callable = lambda site: None
    needs: str = ""
    """A key whose edit, once deployed, leaves the task nothing to do."""
    edit: dict | None = None
    """What the operator writes into the inventory for it."""


START = Task("start", prepare=lambda site: site.world.stop("n2"))
BACKUP = Task("backup.save")
TASKS = [
    START,
    BACKUP,
    Task("stop"),
    Task("restart"),
    Task("move-leader --to n2"),
    Task("backup.schedule", applies=("backup.schedule",)),
    Task("rotate-certs --force", applies=("pki.",)),
    Task("rotate-certs --ca", applies=("pki.",)),
    Task("rotate-certs --passwords", needs="auth"),
    Task("rotate-certs --back", prepare=lambda site: site.as_lead("rotate-certs --force")),
    Task("certs.issue --name app"),
    Task("certs.export --out {root}/exported"),
    Task("certs.init"),
    Task("certs.revoke --name app", prepare=lambda site: site.as_lead("certs.issue --name app")),
    Task("add-node --name n5", edit={"nodes": {"n5": {"address": "10.0.0.5"}}}),
    Task("remove-node --name n3"),
    Task("replace-node --name n3"),
    Task("readdress", applies=("nodes.<node>.address",), edit={"nodes": {"n2": {"address": "10.1.0.2"}}}),
    Task("upgrade --to 3.6.18", applies=("version", "settings")),
    Task("downgrade --to 3.5", applies=("version", "settings")),
]
REBUILDS = [Task("restore --from saved"), Task("recover", prepare=lose_two)]
"""These make a new cluster, from the whole inventory."""
HARM_IN_A_REBUILD = {
    *("nodes.<node>", "nodes.<node>.address", "user"),  # the hosts cannot run that
    *(
        "tls.clients",
        "auth",
        "ports.client",
        "clients.<client>.prefix",
    ),  # it lets clients in, or locks them out
}
NOT_RUN = {
    *("deploy", "destroy", "adopt", "attach", "init"),  # these are for the whole inventory
    *("maintain", "backup.prune"),  # see maintain/test_every_key.py, and test_wishes.py
    *("defrag", "compact", "alarms.resolve", "reboot", "promote"),  # the simulator lacks their steps
    *("backup.verify", "salvage", "certs.backup", "certs.restore", "monitoring"),  # they change no host
}


def test_every_section_has_a_key_and_every_task_a_case():
    assert {key.partition(".")[0] for key in KEYS} == {key.partition(".")[0] for key in EDITS}
    tasks = all_tasks()
    changing = {
        name
        for name in tasks.task_names
        if not name.startswith("lab.") and {"yes"} & {flag.name for flag in tasks[name].get_arguments()}
    }
    assert changing - NOT_RUN == {task.line.split()[0] for task in (*TASKS, *REBUILDS)}


@pytest.mark.long
@pytest.mark.parametrize("task", TASKS, ids=lambda task: task.line)
def test_a_task_applies_only_what_it_is_for(task, tmp_path, monkeypatch):
    monkeypatch.setattr(first_backup, "_save", lambda *_, with_pki: ())
    site = two_folders(tmp_path, monkeypatch)
    site.add_hosts("n4", "n5")
    start = site.terminal.save()
    faults = {}
    for key in (key for key in KEYS if not key.startswith(task.applies)):
        edit = EDITS[key]
        site.terminal.return_to(start)
        faults[key, "undeployed"] = find_fault(site, task, deployed={}, own=edit.changes)
        if edit.by and key != task.needs:
            site.terminal.return_to(start)
            site.deploy(edit.changes, edit.by)
            faults[key, "older"] = find_fault(site, task, deployed=edit.changes, own={})
    assert not (found := [f"{case}: {fault}" for case, fault in faults.items() if fault]), "\n".join(found)


@pytest.mark.long
@pytest.mark.parametrize("task", [START, BACKUP, *REBUILDS], ids=lambda task: task.line)
def test_an_undeployed_edit_holds_up_no_repair(task, tmp_path, monkeypatch):
    site = two_folders(tmp_path, monkeypatch, releases=False)
    allow_rebuilds(site.world)
    take_simulated_backups(site.terminal, tmp_path, monkeypatch)("saved")
    task.prepare(site)
    site.world.site.take_away("n4")
    start = site.terminal.save()
    for key in sorted(set(KEYS) - {"cluster"} - (HARM_IN_A_REBUILD if task in REBUILDS else set())):
        site.terminal.return_to(start)
        site.write("lead", EDITS[key].changes)
        assert site.script(task.line, "lead").code == 0, f"{key}: {site.terminal.transcript[-1]}"


def find_fault(site, task, deployed, own):
    """Run a task with the deployed inventory, and then from the same state with another. Say what is wrong with that."""
    task.prepare(site)
    before = site.facts()
    moment = site.terminal.save()
    line = task.line.format(root=site.root)
    site.write("cron", deployed, task.edit or {})
    if site.script(line).code:
        return f"it fails with the deployed inventory: {site.terminal.transcript[-1]}"
    expected = site.facts()
    allowed = set().union(*map(readers, site.backups()[1:]))

    site.terminal.return_to(moment)
    site.write("cron", own, task.edit or {})
    code = site.script(line).code
    if code in (exit_codes.REFUSED, exit_codes.USAGE):
        return differences(before, site.facts())
    if not site.world.listed() <= site.store_nodes():
        return "the store has lost a member"
    if not all(readers(backup) <= allowed for backup in site.backups()[1:]):
        return "a backup has other readers"
    changed = {
        line.partition(": ")[0] for line in differences(before, site.facts())
    }  # not a host that it lacks
    return [line for line in differences(expected, site.facts()) if line.partition(": ")[0] in changed]
