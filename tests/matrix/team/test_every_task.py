"""Every task runs from a folder whose certificate store is outdated. It refuses, or changes no certificate or access.

A folder is an operator's directory, with the inventory, the certificate store and the journal. `folders.copy` returns the
same cluster as it is run from a copy of that folder, which then misses all later changes.
"""

import pytest

from etcdctl_remote.tasks import namespace
from tests.cluster import declared_clients, drive, folders

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.timeout(900)]

# A task that no list names runs without flags. If it has a dry run, it must refuse; otherwise it must work.
# These commands refuse an outdated store. In each list, semicolons separate the commands.
REFUSED = """
adopt; adopt --undo; adopt --finish; certs.revoke --name billing; destroy; destroy --undo;
downgrade --to 3.5; plan; remove-node --name n3; replace-node --name n3;
restore --from latest; restore --undo; rotate-certs --if-needed; rotate-certs --force; rotate-certs --back;
rotate-certs --ca; rotate-certs --passwords; upgrade --to 3.7.5
"""
UPKEEP = """
alarms.resolve; backup.schedule; compact --revision 2; defrag; move-leader; reboot --if-needed; restart --node n1;
restore --from latest --key /app/a
"""
"""These tasks install nothing, and work as long as the members accept the old store's certificates."""
# These tasks work even after the CAs were replaced.
WORKING = """
stop; start; may --node n1; etcdctl -c version; backup.save; backup.prune; certs.init; certs.issue --name late
"""
NOT_RUN = {
    # These write only on this computer.
    *("init", "salvage", "attach", "help", "completion", "certs.backup", "certs.export", "monitoring"),
    *("diagnose", "overview", "versions"),  # only read; their results depend on this machine
    "maintain",  # reports an outdated store as a finding: see backups/test_cron_line.py
    "certs.restore",  # catches up: see test_outdated_store.py
}


def parse_commands(text):
    return [command.split() for command in text.split(";")]


def flags_of(task):
    return {argument.name for argument in namespace[task].get_arguments()}


def with_unlisted_tasks():
    """Return `REFUSED` and `WORKING`, with the tasks that no list names."""
    listed = {words[0] for text in (REFUSED, UPKEEP, WORKING) for words in parse_commands(text)} | NOT_RUN
    unlisted = [task for task in sorted(namespace.task_names.keys() - listed) if not task.startswith("lab.")]
    changing = [task for task in unlisted if "dry_run" in flags_of(task)]
    others = [task for task in unlisted if task not in changing]
    return ";".join((REFUSED, *changing)), ";".join((WORKING, *others))


# Add what answers the task's question: `--confirm` if the task has that flag, or else `-y` if it has that one.
def with_consent(lab, words):
    flags = flags_of(words[0])
    if "confirm" in flags:
        return [*words, "--confirm", lab.name]
    return [*words, "-y"] if "yes" in flags else words


def test_each_task_refuses_or_installs_nothing(lab3, tmp_path):
    refused, working = with_unlisted_tasks()
    app = {"kind": "gateway", "hosts": ["n1"], "prefix": "/app/", "reload": "true"}
    declared_clients.declare(lab3, auth=True, app=app)
    drive.deploy(lab3)
    drive.put(lab3.nodes[0], "/app/a", "1")
    drive.must(lab3, "certs.issue", "--name", "billing")
    drive.must(lab3, "backup")
    old = folders.copy(lab3, tmp_path / "old")

    # The old folder misses new certificates and passwords.
    drive.must(lab3, "rotate-certs", "--force", "-y")
    drive.must(lab3, "rotate-certs", "--passwords", "-y")
    run_all(lab3, old, refused=refused, working=UPKEEP)

    # It also misses new CAs, which lock `billing` out.
    folders.run_with_confirm(lab3, "rotate-certs", "--ca", "--allow", "locks-out")
    run_all(lab3, old, refused=UPKEEP, working=working)

    status = drive.document(old, "status")
    assert (status["state"], status["advice_codes"]) == ("healthy", ["store-outdated", "not-checked"])
    assert status["last_change"]["task"] == "start"  # the last task of WORKING that changes the hosts


# Run both lists of commands from the folder `old`. The hosts' certificates, users and roles must stay as they are.
def run_all(lab, old, *, refused, working):
    before = folders.installed_hashes(lab), declared_clients.auth_state(lab.nodes[0])
    for words in parse_commands(working):
        drive.must(old, *with_consent(old, words))
    for words in parse_commands(refused):
        refusal = folders.assert_refused(old, "store-outdated", *with_consent(old, words))
        assert "rotate-certs" in refusal["error"]  # the task that has changed the hosts
    assert (folders.installed_hashes(lab), declared_clients.auth_state(lab.nodes[0])) == before
    drive.assert_converged(lab)
