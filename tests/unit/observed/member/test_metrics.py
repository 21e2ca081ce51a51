"""Sums and percentiles are read from the text of /metrics.

A histogram is read as a dict: each upper bound (`le`) maps to the number of samples up to that bound.
"""

import math

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.observed.member.metrics import buckets, percentile, total

TEXT = """# HELP puts
puts{a="1"} 2
puts{a="2"} 1.5e+03
puts_other 7
trip_bucket{To="a",le="0.1"} 1
trip_bucket{To="a",le="+Inf"} 2
trip_bucket{To="b",le="0.1"} 3
trip_bucket{To="b",le="+Inf"} 3
"""


def test_labels_are_summed():
    assert total(TEXT, "puts") == 2 + 1500
    assert total(TEXT, "none") == 0
    assert buckets(TEXT, "trip") == {0.1: 1 + 3, math.inf: 2 + 3}


def test_a_percentile_is_of_what_came_between_two_readings():
    earlier = {0.1: 900, 0.2: 900, math.inf: 900}
    later = {0.1: 950, 0.2: 1000, math.inf: 1000}
    # Of 100 new samples, 50 are between 0.1 and 0.2. The 99th is interpolated in that bucket.
    assert percentile(0.99, later, earlier) == pytest.approx(0.198)
    assert percentile(0.99, later, earlier=later) is None  # no new samples
    assert percentile(0.99, {0.1: 0, math.inf: 5}, earlier={}) == 0.1  # the highest finite bound


BUCKETS = st.dictionaries(st.sampled_from([0.1, 0.2, math.inf]), st.integers(0, 5))


@given(BUCKETS, BUCKETS)
def test_any_counts_give_a_time_or_none(later, earlier):
    assert 0 <= (percentile(0.99, later, earlier) or 0) <= 0.2
