"""The gate, the safety check before a member is disturbed, on every state of one to five members.

`gate_model` is an independent specification. `agrees` asserts that the gate follows it in each case, and returns how many
acts (such as a restart) were allowed. So each test also asserts that the gate allows some.
`UNCHANGED` is the real gate, without the faults that `mutants.py` plants. `tests/matrix/gate` has those, and more states.
"""

from collections.abc import Callable

import pytest

from tests.unit.plan import gate_checks, gate_model
from tests.unit.plan.mutants import UNCHANGED


@pytest.mark.parametrize("size", range(1, 6))
def test_gate_matches_the_specification_in_every_member_state(size: int) -> None:
    assert gate_model.agrees(UNCHANGED, gate_model.cases(size))


@pytest.mark.parametrize("size", range(1, 6))
@pytest.mark.slow
def test_gate_matches_the_specification_with_broken_links(size: int) -> None:
    assert gate_model.agrees(UNCHANGED, gate_model.cut_link_cases(size))


@pytest.mark.parametrize(
    # Each of the `size` members is of each of these kinds in turn.
    ("size", "kinds"),
    [(3, ("steady", "behind", "silent", "dead", "learner")), (4, ("steady", "behind"))],
)
@pytest.mark.slow
def test_gate_counts_broken_links_together_with_unhealthy_members(size: int, kinds: tuple[str, ...]) -> None:
    assert gate_model.agrees(UNCHANGED, gate_model.cut_link_cases(size, kinds))


@pytest.mark.parametrize("size", range(2, 5))
@pytest.mark.slow
def test_gate_matches_the_specification_for_several_acts_at_once(size: int) -> None:
    assert gate_model.agrees(UNCHANGED, gate_model.multi_member_cases(size))


@pytest.mark.parametrize("check", gate_checks.CHECKS, ids=lambda check: check.__name__)
def test_gate_gives_the_expected_verdict_and_message(check: Callable[[gate_model.Gate], None]) -> None:
    check(UNCHANGED)
