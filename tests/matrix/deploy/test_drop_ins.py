"""Drop-ins that clear a key which our unit uses.

A line such as `ExecStartPre=`, without a value, discards our unit's own lines with that key. The unit needs `ExecStartPre`
and `EnvironmentFile` to pass `--initial-cluster-state=new` at the very first start, and only then.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode
from tests.cluster import drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DROPIN = "/etc/systemd/system/etcd.service.d/mine.conf"


def clear_by_drop_in(node: LabNode, key: str) -> None:
    """Write a drop-in with the line `KEY=`."""
    script = 'mkdir -p "${1%/*}" && printf "[Service]\\n%s=\\n" "$2" >"$1" && systemctl daemon-reload'
    execute(node, script, DROPIN, key)


@pytest.mark.parametrize("key", ["Environment", "EnvironmentFile"])
def test_a_founding_member_starts_again_without_our_variables(lab3: Lab, key: str) -> None:
    """`--initial-cluster-state=existing` is in the command line itself, so it applies without our variables too."""
    saved_cluster.restore(lab3)
    third = lab3.nodes[2]
    drive.put(third, "precious", "kept")
    clear_by_drop_in(third, key)
    execute(third, "systemctl restart etcd")
    assert drive.get(third, "precious") == "kept"
