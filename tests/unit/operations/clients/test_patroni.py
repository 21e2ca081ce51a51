"""The pairs of Patroni and etcd that fail with auth on."""

from __future__ import annotations

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.operations.clients.patroni import failures


@pytest.mark.parametrize(
    ("patroni", "etcd", "said"),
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
def test_a_pair_that_fails_is_named(patroni, etcd, said):
    found = list(failures(Version.parse(patroni), Version.parse(etcd)))
    assert [said in each for each in found] == ([True] if said else [])


def test_debians_build_of_etcd_counts_as_a_later_version():
    patroni, etcd = Version(4, 0, 7), Version(3, 5, 16)
    assert [len(list(failures(patroni, etcd, debians=debians))) for debians in (False, True)] == [0, 1]
