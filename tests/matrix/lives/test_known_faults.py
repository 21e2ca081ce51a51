"""For each fault that a long life has found, the shortest life that reproduces it. See `tests/lives/`.

A life is a sequence of tasks and accidents on one cluster, with checks after each step. `live` fails if a step or a check
does. `faults` returns the failures instead, each under the name of its check.
"""

import pytest

from tests.lives.run import faults, live
from tests.lives.script import Script

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

# A life begins with its cluster: origin, etcd's version and options, joined by commas. The steps follow, each as
# `STEP` or `STEP:FOLDER:NUMBER`. The folder, a or b, says which of two operators runs the step. The number chooses among
# its variants, such as which member it affects.
LIVES = {
    "restored-database": "deployed,3.6.18 restore backup restore-keys",
    "lost-laptop": "deployed,3.6.18,clients lost-laptop",
    "schedule": "kubespray,3.5.37,schedule,auth user-etcd add-node",
    "downgrade": "deployed,3.6.18 downgrade-3.5",
    "new-node": "deployed,3.6.18,auth,clients,schedule,encrypted,shared add-node:a:9 replace-ca:b:7 restore:a:2",
    "new-node-with-encrypted-ca": "deployed,3.6.18 encrypt-ca add-node",
    "lost-laptop-with-a-password": "deployed,3.6.18,auth,clients lost-laptop",
    "timer-of-a-replaced-host": "deployed,3.6.18,schedule replace-host:a:2",
    "undo-after-downgrade": "deployed,3.6.18 restore downgrade-3.5 undo",
    "undo-after-new-address": "deployed,3.4.23 restore readdress undo",
    "undo-with-lost-password": "percona,3.5.37,auth restore replace-ca lost-laptop undo",
    "half-lost-during-upgrade": "deployed,3.5.37 add-node open-upgrade-3.6 lost-half",
    "check-during-upgrade": "deployed,3.4.23,clients open-upgrade-3.5:b:8",
    "ca-replacement-left-unsaid": "deployed,3.6.18 paused-ca-replacement:a:6 revoke:b:6 finish:a:6",
    "learner-left-unsaid": "deployed,3.5.37 killed-addition:a:5",
    "disk-lost-during-replacement": "attached-kubespray,3.5.37 killed-replacement:b:6 lost-disk:a:4 finish restore",
    "restart-during-replacement": "attached-percona,3.5.37 killed-replacement:a:4 restart",
    "after-a-failed-installation": "deployed,3.5.37,replaced restore undo",
    "salvage-after-a-restore": "attached-percona,3.5.37,alone restore damaged-databases",
    "empty-start-after-a-restore": "attached-percona,3.5.37,alone restore:b backup started-empty",
}
# For each life: our release that had the fault, the name of the check that fails there, and a part of its message.
FOUND_IN_RELEASES = {
    "restored-database": ("0.3.0", "a step", "is not a sound database of etcd: a revision has no key"),
    "lost-laptop": ("0.3.0", "a step", "rotate-certs --ca"),
    "schedule": ("0.3.0", "schedule", "FAILED"),
    "downgrade": ("0.3.0", "backups", "was saved by etcd 3.6.18"),
    "half-lost-during-upgrade": ("0.4.0", "a step", "a circle of advice: recover → upgrade"),
}


@pytest.mark.parametrize("name", LIVES)
def test_the_fault_is_gone(request, name):
    live(request, Script.parse(LIVES[name]))


@pytest.mark.parametrize("name", FOUND_IN_RELEASES)
def test_the_checks_find_the_fault_in_the_release_that_had_it(request, name):
    release, check, text = FOUND_IN_RELEASES[name]
    assert text in faults(request, Script.parse(LIVES[name]), release=release)[check]
