"""One short life of a cluster with auth, clients, a schedule and two operators: see `tests/lives/`."""

from __future__ import annotations

import pytest

from tests.lives.run import live
from tests.lives.script import chosen

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

SEED = 778880
COVERS = "deployed,3.6.18,auth,clients,schedule,encrypted,shared replace-ca:a:6 restore:b:8"


def test_a_backup_from_before_new_cas_is_restored(request):
    script = chosen(SEED, 2)
    assert str(script) == COVERS, "no other journey has these steps: choose a seed that has them"
    live(request, script)
