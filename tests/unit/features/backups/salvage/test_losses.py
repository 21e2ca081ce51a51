"""A salvage says what its result lacks."""

from pathlib import Path

import pytest

from etcdctl_remote.features.backups.salvage.method import Outcome
from etcdctl_remote.features.backups.salvage.salvage import Salvaged


@pytest.mark.parametrize(
    ("outcome", "is_committed", "words"),
    [
        (Outcome.EARLIER_STATE, True, "any later write is lost"),
        (Outcome.EARLIER_STATE, False, "may be unacknowledged. Any later write is lost"),
        (Outcome.EVERYTHING, True, "may have acknowledged later writes"),
    ],
)
def test_the_result_of_one_member_among_several_may_lack_writes(outcome, is_committed, words):
    result = Salvaged(Path(), outcome, None, later_keys=(), had_all_writes=False, is_committed=is_committed)
    assert words in result.loss
