"""Which findings `status` shows, and in which order.

A finding's `Layer` is its part of the report, and the layers are shown in their order. `select` drops a repeated finding,
and one that only follows from another about the same nodes.
"""

from __future__ import annotations

import pytest

from etcdctl_remote.observed.diagnosis.selection import ABOUT_DATA, select
from etcdctl_remote.values.basis import Basis
from etcdctl_remote.values.codes import Coded
from etcdctl_remote.values.finding import Clue, Layer


def finding(code, layer, *nodes, evidence=()):
    return StatusFinding(Coded(code, f"{code} in {layer.name}"), layer, Basis.SEEN, nodes, evidence)


SYSTEMD_FAILED = finding("unhealthy", Layer.SYSTEMD, "n3")  # systemd could not run etcd


def test_consequences_of_a_start_that_failed_in_systemd_are_left_out():
    consequences = [
        finding("needs-repair", Layer.CONNECTION, "n3"),
        finding("told-to-stop", Layer.WRITES, "n3"),
    ]
    # These stay, because they are not about n3 alone.
    others = [finding("needs-repair", Layer.CONNECTION, "n2", "n3"), finding("no-quorum", Layer.MEMBER)]
    assert select([*others, *consequences, SYSTEMD_FAILED, SYSTEMD_FAILED]) == (SYSTEMD_FAILED, *others)


@pytest.mark.parametrize("code", ABOUT_DATA)
def test_a_member_without_its_data_is_not_helped_to_start(code):
    """Our unit refuses that start on purpose, so the advice on systemd is dropped."""
    lost = finding(code, Layer.MEMBER, "n3")
    assert select([SYSTEMD_FAILED, lost]) == (lost,)


def test_a_doubt_about_the_data_is_never_taken_for_a_consequence():
    doubt = finding("never-started", Layer.DATA, "n3")
    assert select([SYSTEMD_FAILED, doubt]) == (doubt,)


def test_the_line_for_scripts_has_the_evidence_and_the_code():
    line = finding("unhealthy", Layer.MEMBER, "n3", evidence=(Clue("etcd says", "boom"),)).sentence
    assert (line.code, line) == ("unhealthy", "unhealthy in MEMBER. Seen: etcd says: boom")
