"""Some versions of Patroni demote their primary if etcd loses its leader while they renew their lease."""

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.features.patroni.patroni import weaknesses


@pytest.mark.parametrize(("affected", "fixed"), [("3.3.9", "3.3.10"), ("4.0.8", "4.0.9"), ("4.1.2", "4.1.3")])
def test_the_warning_ends_with_the_patch_that_has_the_fix(affected, fixed):
    """The last affected patch of each line gets a warning that names the next patch, which gets none."""
    (warning,) = weaknesses(Version.parse(affected), auth=False)
    assert fixed in warning
    assert list(weaknesses(Version.parse(fixed), auth=False)) == []
