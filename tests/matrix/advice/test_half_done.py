"""Runs that were killed in the middle: `status` says how each goes on, and whoever does that has what was wished."""

from __future__ import annotations

import pytest

from etcdctl_remote.lab.model import Lab
from tests.cluster import drive, kept, obedient
from tests.cluster.killing import KILLED
from tests.cluster.rotation_killed import killed

pytestmark = [pytest.mark.cluster, pytest.mark.stocked]

OFF_THE_LIST, MOVED_ASIDE = 1, 3
"""The steps of a removal after which the member is gone, and after which its data is, too, and its host remembers it."""


def test_new_cas(lab3: Lab) -> None:
    """A deploy has ended the state in which they were left: all serve, and nothing else reminds of them."""
    kept.serve(lab3)
    _, second, _ = lab3.nodes
    before = drive.served(second, 2379).issuer
    assert killed(lab3, 2, "after", "rotate-certs", "--ca", "-y").code == KILLED
    drive.deploy(lab3)
    assert obedient.obey(lab3) == ["rotate-certs --ca"]
    assert drive.served(second, 2379).issuer != before


def test_a_removal(lab3: Lab) -> None:
    """It is finished, and its node comes again; or the node is taken back at once, though its data was moved aside."""
    kept.serve(lab3)
    drive.put(lab3.nodes[0], "precious", "kept")
    removal = ("remove-node", "--name", "n3", "-y", "--confirm", lab3.name)
    assert killed(lab3, OFF_THE_LIST, "after", *removal).code == KILLED
    command = obedient.chosen(drive.document(lab3, "status")["advice"], lab3)
    assert command is not None
    assert command.text == "remove-node --name n3"
    drive.must(lab3, *removal)
    drive.name_only(lab3, "n1", "n2", "n3")
    assert obedient.obey(lab3) == ["add-node --name n3"]

    assert killed(lab3, MOVED_ASIDE, "after", *removal).code == KILLED
    advice = drive.document(lab3, "status")["advice"]
    assert advice[0].startswith("`remove-node --name n3` was begun")
    assert any("`replace-node --name n3` adds it" in line for line in advice[1:])
    drive.must(lab3, "replace-node", "--name", "n3", "-y")
    assert obedient.obey(lab3) == []
    assert {drive.get(node, "precious") for node in lab3.nodes} == {"kept"}
