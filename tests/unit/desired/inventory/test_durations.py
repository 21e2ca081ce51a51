"""Durations in flags, such as `--within 30d`: `parse_duration` reads them, and `duration` writes them."""

from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.desired.inventory.durations import duration, parse_duration
from etcdctl_remote.errors import UsageError


@pytest.mark.parametrize(
    ("text", "span"),
    [
        ("30d", timedelta(days=30)),
        ("12h", timedelta(hours=12)),
        ("2w", timedelta(days=14)),
        ("90m", timedelta(minutes=90)),
        ("1.5d", timedelta(hours=36)),
        ("30 days", timedelta(days=30)),
        ("1w2d", timedelta(days=9)),
        ("0d", timedelta()),
        (" 7d ", timedelta(days=7)),
    ],
)
def test_valid_durations_are_parsed(text: str, span: timedelta) -> None:
    assert parse_duration(text, "--within") == span


@pytest.mark.parametrize(
    "text",
    [
        "",
        "30",
        "d",
        "-1d",
        "90s",  # not whole minutes
        "30D",
        "1M",  # could mean a month or a minute
        "+3d",
        "1e3d",
        "٣d",  # an Arabic digit
        "3d\n4d",
    ],
)
def test_invalid_duration_is_refused_with_examples(text: str) -> None:
    with pytest.raises(UsageError, match="is not a duration") as caught:
        parse_duration(text, "--fail-within")
    assert f"--fail-within {text!r}" in caught.value.message
    for form in ("90m", "12h", "30d", "2w"):
        assert form in caught.value.hint


def test_overlong_duration_is_refused() -> None:
    with pytest.raises(UsageError, match="--within '99999999d' is too long"):
        parse_duration("99999999d", "--within")


@given(st.integers(0, 99_999), st.sampled_from("wdhm"))
def test_formatted_duration_parses_to_the_same_value(number: int, unit: str) -> None:
    span = parse_duration(f"{number}{unit}", "--within")
    assert parse_duration(duration(span), "--within") == span
