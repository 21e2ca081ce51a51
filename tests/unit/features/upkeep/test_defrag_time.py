"""Estimate how long a member does not answer during a defragmentation.

The estimate is `FIXED_SECONDS` plus the time to copy the bytes in use. The speed is that of an earlier run on this cluster,
and then the time is multiplied by `MARGIN`. Without such a run, it is `MIN_BYTES_PER_SECOND`.
"""

import json

import pytest

from etcdctl_remote.features.upkeep.defrag_time import (
    FIXED_SECONDS,
    MARGIN,
    MIN_BYTES_PER_SECOND,
    MIN_SAMPLE_BYTES,
    Measurement,
    estimate,
    read_measurements,
)
from etcdctl_remote.plan.journal_entries import entries

MEASURED = (
    ("3.5.33", 74e6, 1.69),
    ("3.6.14", 207e6, 2.87),
    ("3.7.1", 345e6, 3.89),
    ("3.4.23", 138e6, 3.14),
    ("field, 2.12 GB kept", 2.12e9, 21),
    ("field, 950 MB", 950e6, 2.6),
)
"""Source, bytes in use, and seconds: our slowest run for each minor version, and two reports from the field."""


@pytest.mark.parametrize(
    ("source", "used_bytes", "seconds"), MEASURED, ids=[source for source, *_ in MEASURED]
)
def test_estimate_without_measurements_uses_the_slowest_known_speed(
    source: str, used_bytes: float, seconds: float
) -> None:
    prediction = estimate("n1", int(used_bytes), ())
    assert prediction.seconds == FIXED_SECONDS + used_bytes / MIN_BYTES_PER_SECOND
    assert prediction.seconds >= seconds  # no known run took longer
    assert "40 MB a second" in prediction.basis


def test_estimate_prefers_the_same_nodes_last_measurement() -> None:
    measurements = (
        Measurement("n1", copied=MIN_SAMPLE_BYTES * 10, seconds=100.0),  # not n1's last
        Measurement("n1", copied=MIN_SAMPLE_BYTES * 10, seconds=2.0),
        Measurement("n2", copied=MIN_SAMPLE_BYTES * 10, seconds=4.0),
        Measurement("n1", copied=1000, seconds=5.0),  # too few bytes to count
    )
    # Twice the measured size takes twice the time: 2 * 2 s on n1, and 2 * 4 s on n2.
    assert estimate("n1", MIN_SAMPLE_BYTES * 20, measurements).seconds == pytest.approx(
        FIXED_SECONDS + MARGIN * 4
    )
    assert estimate("n2", MIN_SAMPLE_BYTES * 20, measurements).seconds == pytest.approx(
        FIXED_SECONDS + MARGIN * 8
    )
    # n3 has no measurement, so it gets the slowest of the other nodes' last ones: that of n2.
    prediction = estimate("n3", MIN_SAMPLE_BYTES * 20, measurements)
    assert prediction.seconds == pytest.approx(FIXED_SECONDS + MARGIN * 8)
    assert prediction.basis == "the last run on n2 (4.0 s for 320 MiB), times 1.5"


def test_measurements_are_read_from_the_journal() -> None:
    lines = [
        json.dumps({"run": "a", "event": "start", "task": "defrag"}),
        json.dumps(
            {"run": "a", "event": "defragmented", "host": "n2", "before": 9, "after": 4, "seconds": 1.5}
        ),
        '{"run": "a", "event": "defragm',  # a line that a kill has cut off
    ]
    assert read_measurements(entries(lines)) == (Measurement("n2", copied=4, seconds=1.5),)
