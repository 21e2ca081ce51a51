"""Which findings `status` shows, and in which order.

A finding's `Layer` is its part of the report, and the layers are shown in their order. `select` drops dangerous advice, a
repeated finding, and one that a finding of another layer `explains`.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.status.selection import ABOUT_DATA, select
from etcdctl_remote.values.basis import Basis
from etcdctl_remote.values.finding import ANY_MEMBER_FAULT, Clue, Finding, Layer, anywhere, consequences
from etcdctl_remote.values.fix import NO_FIX, run


def finding(code, layer, *nodes, **fields):
    return Finding(code, f"{code} in {layer.name}", nodes=nodes, layer=layer, **fields)


SYMPTOMS = consequences(["n3"], "unhealthy", "needs-repair", "told-to-stop", "never-started")
SYSTEMD_FAILED = finding("unhealthy", Layer.SYSTEMD, "n3", explains=SYMPTOMS)  # systemd could not run etcd
DOWN = finding("unhealthy", Layer.MEMBER, "n3")


def test_consequences_of_a_start_that_failed_in_systemd_are_left_out():
    symptoms = [finding("needs-repair", Layer.CONNECTION, "n3"), finding("told-to-stop", Layer.WRITES, "n3")]
    # These stay, because they are not about n3 alone.
    others = [finding("needs-repair", Layer.IDENTITY, "n2", "n3"), finding("no-quorum", Layer.MEMBER)]
    assert select([*others, *symptoms, SYSTEMD_FAILED, SYSTEMD_FAILED]) == (SYSTEMD_FAILED, *others)


def test_several_causes_together_explain_a_finding_about_their_nodes():
    on_n2 = finding("unhealthy", Layer.CONNECTION, "n2", explains=consequences(["n2"], "needs-repair"))
    on_both = finding("needs-repair", Layer.WARNING, "n2", "n3")
    assert select([on_both, on_n2, SYSTEMD_FAILED]) == (SYSTEMD_FAILED, on_n2)


def test_a_cause_of_any_member_fault_leaves_the_warnings_about_that_member():
    cause = finding("needs-repair", Layer.CONNECTION, "n3", explains=consequences(["n3"], ANY_MEMBER_FAULT))
    warning = finding("quota-nearly-full", Layer.WARNING, "n3")
    assert select([warning, DOWN, cause]) == (cause, warning)


def test_an_inference_hides_nothing():
    guess = replace(SYSTEMD_FAILED, basis=Basis.INFERRED)
    assert select([DOWN, guess]) == (guess, DOWN)


@pytest.mark.parametrize("code", ABOUT_DATA)
def test_a_member_without_its_data_is_not_helped_to_start(code):
    """Our unit refuses that start on purpose, so the advice on systemd is dropped."""
    lost = finding(code, Layer.MEMBER, "n3")
    assert select([SYSTEMD_FAILED, lost]) == (lost,)
    elsewhere = finding(code, Layer.MEMBER, "n2")
    assert select([SYSTEMD_FAILED, elsewhere]) == (SYSTEMD_FAILED, elsewhere)


def test_dropped_advice_hides_nothing():
    lost = finding("data-lost", Layer.MEMBER, "n3")
    assert select([SYSTEMD_FAILED, lost, DOWN]) == (lost, DOWN)


def test_a_doubt_about_the_data_is_never_taken_for_a_consequence():
    doubt = finding("never-started", Layer.DATA, "n3")
    assert select([SYSTEMD_FAILED, doubt]) == (doubt,)
    cause = finding("needs-repair", Layer.CONNECTION, "n3", explains=anywhere("never-started"))
    assert select([cause, doubt]) == (doubt, cause)


def test_doubts_about_the_data_stay_although_they_share_a_topic():
    doubts = [finding(code, Layer.DATA, "n3", topic="data-dir") for code in ("wrong-data", "data-lost")]
    assert select(doubts) == tuple(doubts)


def test_an_outage_whose_cause_is_shown_keeps_its_code_but_no_fix():
    cause = finding("needs-repair", Layer.CONNECTION, "n3", explains=anywhere("no-quorum"))
    first, outage = select([finding("no-quorum", Layer.MEMBER, fix=run("recover")), cause])
    assert (first, outage.code, outage.fix) == (cause, "no-quorum", NO_FIX)


def test_of_two_rules_on_one_topic_of_a_node_the_earlier_layer_is_shown():
    first = finding("unhealthy", Layer.CONNECTION, "n3", topic="MemoryMax")
    again = finding("needs-repair", Layer.MEMBER, "n3", topic="MemoryMax")
    also_elsewhere = finding("needs-repair", Layer.WARNING, "n2", "n3", topic="MemoryMax")
    assert select([also_elsewhere, again, first]) == (first, also_elsewhere)


def test_the_same_words_about_several_nodes_are_one_finding():
    assert select([replace(DOWN, nodes=("n2",)), DOWN, DOWN]) == (replace(DOWN, nodes=("n2", "n3")),)


def test_the_line_for_scripts_has_the_evidence_and_the_code():
    line = replace(DOWN, evidence=(Clue("etcd says", "boom"),)).sentence
    assert (line.code, line) == ("unhealthy", "unhealthy in MEMBER. Seen: etcd says: boom")


def test_no_outage_is_claimed_if_a_certificate_only_keeps_us_from_asking():
    expired = finding("certificate-expired", Layer.IDENTITY, "n3", explains=anywhere("no-quorum"))
    assert select([finding("no-quorum", Layer.MEMBER), expired]) == (expired,)


def test_a_finding_yields_to_one_that_says_more_about_its_node():
    general = replace(SYSTEMD_FAILED, yields_to=consequences(["n3"], "needs-repair"))
    on_n2, on_n3 = (finding("needs-repair", Layer.MEMBER, node) for node in ("n2", "n3"))
    assert select([general, on_n3]) == (on_n3,)
    assert select([general, on_n2, DOWN]) == (general, on_n2)


def test_no_finding_yields_to_an_inference():
    general = replace(SYSTEMD_FAILED, yields_to=consequences(["n3"], "needs-repair"), explains=frozenset())
    guess = finding("needs-repair", Layer.MEMBER, "n3", basis=Basis.INFERRED)
    assert general in select([general, guess])
