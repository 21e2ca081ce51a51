"""One short life of a cluster with auth, clients, a schedule and two operators: see `tests/lives/`."""

from __future__ import annotations

import pytest

from tests.lives.run import live
from tests.lives.script import chosen

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

SEED = 1902960
COVERS = "deployed,3.6.18,auth,clients,schedule,encrypted,shared add-node:a:9 replace-ca:b:7 restore:a:2"


def test_a_backup_from_before_a_new_member_and_new_cas_is_restored(request):
    script = chosen(SEED, 3)
    assert str(script) == COVERS, "no other journey has these steps: choose a seed that has them"
    live(request, script)
