"""Short lives of a cluster with auth, clients, a schedule and two operators: see `tests/lives/`.

A life is a sequence of tasks and accidents on one cluster, with checks after each step. In the first, operator a replaces
the CAs, and operator b restores a backup.
"""

import pytest

from tests.lives.run import live
from tests.lives.script import Script

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

# First the cluster: origin, etcd's version and options. Then each step, as `STEP:OPERATOR'S FOLDER:VARIANT`.
LIFE = "deployed,3.6.18,auth,clients,schedule,encrypted,shared replace-ca:a:6 restore:b:8"


def test_a_backup_from_before_new_cas_is_restored(request):
    live(request, Script.parse(LIFE))


def test_a_killed_deploy_of_members_and_version_is_continued(request):
    live(request, Script.parse("deployed,3.5.37,auth,clients,schedule,shared swap-and-upgrade-3.6:b:6"))
