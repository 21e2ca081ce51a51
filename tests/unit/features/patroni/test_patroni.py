"""The combinations of Patroni and etcd versions that fail."""

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.features.patroni.patroni import failures


@pytest.mark.parametrize(
    ("patroni", "etcd", "expected"),
    [
        ("3.0.2", "3.5.16", ""),
        ("3.0.2", "3.4.23", ""),
        ("4.0.7", "3.5.37", "will demote its primary"),
        ("4.1.0", "3.7.5", "will demote its primary"),
        ("4.0.7", "3.6.5", "does not understand"),
        ("4.0.8", "3.6.18", ""),
        ("5.0.0", "3.7.5", ""),
        ("4.1.5", "3.5.28", "choose a later etcd patch"),
    ],
)
def test_a_pair_that_fails_is_named(patroni, etcd, expected):
    """With auth on, these versions give one message that contains `expected`, or none if that is empty."""
    messages = list(failures(Version.parse(patroni), Version.parse(etcd)))
    assert len(messages) == (1 if expected else 0)
    assert all(expected in each for each in messages)


def test_debians_build_of_etcd_counts_as_a_later_version():
    """Debian's etcd 3.5 has the JSON gateway of 3.6, with which this Patroni fails."""
    patroni = Version(4, 0, 7)
    etcd = Version(3, 5, 16)
    assert list(failures(patroni, etcd, debians=False)) == []
    assert len(list(failures(patroni, etcd, debians=True))) == 1
