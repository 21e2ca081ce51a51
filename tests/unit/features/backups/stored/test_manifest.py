"""A manifest is read back exactly as it was written, or refused as a whole.

A manifest is the JSON file that describes a backup, and a drill is a test restore. `manifest(TIME)` makes one for the
cluster demo, by default at NOW and with a passed drill; `drilled=False` is a failed drill, and None is none.
`backup.after(drill)` adds a drill, and DRILLS is how many a manifest keeps.
"""

import json
import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from etcdctl_remote.desired.inventory.value_checks import NAME
from etcdctl_remote.errors import Failed
from etcdctl_remote.features.backups.stored.manifest import (
    DRILLS,
    FORMAT,
    MAX_MANIFEST_BYTES,
    Content,
    Drill,
    Manifest,
    name_of,
    pki_of,
)
from etcdctl_remote.features.backups.stored.manifest_fields import MESSAGE_LENGTH
from etcdctl_remote.values.untrusted import line
from tests.unit.features.backups.stored.manifests import NOW, manifest

IDS = st.integers(0, (1 << 64) - 1)
COUNTS = st.integers(0, 1 << 62)
TIMES = st.datetimes(datetime(2020, 1, 1), datetime(2100, 1, 1), timezones=st.just(UTC))  # noqa: DTZ001
SECONDS = st.floats(0, 1e6)
NAMES = st.from_regex(NAME, fullmatch=True)
SUMS = st.from_regex("[0-9a-f]{64}", fullmatch=True)
MESSAGES = st.text().map(lambda text: line(text, MESSAGE_LENGTH))
DRILL_RESULTS = st.builds(Drill, TIMES, NAMES, st.booleans(), SECONDS, MESSAGES)
CONTENTS = st.builds(Content, COUNTS, COUNTS, COUNTS, st.integers(0, (1 << 32) - 1))
MANIFESTS = st.builds(
    Manifest,
    **dict.fromkeys(("name", "cluster", "node"), NAMES),
    **dict.fromkeys(("sha256", "stored_sha256"), SUMS),
    **dict.fromkeys(("cluster_id", "member_id"), IDS),
    **dict.fromkeys(("size", "stored_size"), COUNTS),
    version=st.sampled_from(["3.4.23", "3.6.14", "3.10.0", "3.5.16+dfsg"]),
    taken_at=TIMES,
    content=st.none() | CONTENTS,
    drills=st.lists(DRILL_RESULTS, max_size=3).map(tuple),
    seconds=SECONDS,
)


@settings(max_examples=20, deadline=None)
@given(MANIFESTS)
def test_manifest_round_trips_signed_and_unsigned(backup: Manifest) -> None:
    assert Manifest.decode(backup.encode(), "x.json") == backup
    # `pki` names the file with the encrypted certificate store beside a backup.
    signed = replace(backup, pki=pki_of(backup.name), pki_sha256="ab" * 32, signature="cd" * 64)
    assert Manifest.decode(signed.encode(), "x.json") == signed


def test_ids_are_written_as_etcdctl_writes_them() -> None:
    """They are in hex, for people who compare them and for tools without 64-bit integers."""
    document = json.loads(manifest().encode())
    assert (document["cluster_id"], document["content"]["hash"]) == ("5a88630fadc6c8b7", "abcdef01")
    assert document["taken_at"] == "2026-12-20T10:15:00+00:00"


def test_manifest_of_a_newer_format_is_refused() -> None:
    text = manifest().encode().replace(b'"format": 1', b'"format": %d' % (FORMAT + 1))
    with pytest.raises(Failed, match=r"x\.json was written by a newer version"):
        Manifest.decode(text, "x.json")


@pytest.mark.parametrize(
    "text",
    [
        b"",
        b"{}",
        b"[]",
        b"null",
        b"7",
        b"\xff\xfe",
        b'{"format": 1}',
        b'{"format": "1"}',
        b'{"format": null}',
    ],
)
def test_invalid_manifest_is_refused_with_the_file_name(text: bytes) -> None:
    with pytest.raises(Failed, match=r"x\.json is not a backup manifest"):
        Manifest.decode(text, "x.json")


def decode_or_error(text: bytes) -> Manifest | Failed:
    try:
        return Manifest.decode(text, "x.json")
    except Failed as problem:
        return problem


SCALARS = st.none() | st.booleans() | st.integers() | st.floats() | st.text()
ANYTHING = st.recursive(
    SCALARS, lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner), max_leaves=5
)
"""Any JSON value: quotes, `%`, `$`, control characters, NaN."""
KEYS = tuple(json.loads(manifest().encode()))


@settings(deadline=None)
@given(changes=st.dictionaries(st.sampled_from(KEYS), ANYTHING, min_size=1), drilled=st.booleans())
@example(changes={"name": "../../evil"}, drilled=False)
@example(changes={"name": "demo.db\n[Service]"}, drilled=False)
@example(changes={"version": "3.6.14; reboot"}, drilled=False)
@example(changes={"node": "$(reboot)"}, drilled=False)
@example(changes={"taken_at": "0001-01-01T00:00:00+14:00"}, drilled=False)
@example(changes={"taken_at": "2026-12-20T10:15:00"}, drilled=False)
@example(changes={"size": 1 << 64}, drilled=False)
@example(changes={"seconds": float("nan")}, drilled=False)
@example(changes={"pki": "../inventory.yaml"}, drilled=False)
@example(changes={"name": "x" * 100_000}, drilled=False)
@example(
    changes={"drills": [{"at": "2026-12-20T10:15:00Z", "where": "n1", "ok": 1, "seconds": 1, "said": ""}]},
    drilled=True,
)
def test_arbitrary_fields_give_a_valid_manifest_or_an_error(
    changes: dict[str, object], drilled: bool
) -> None:
    document = {**json.loads(manifest(drilled=drilled).encode()), **changes}
    decoded = decode_or_error(json.dumps(document).encode())
    if isinstance(decoded, Failed):
        assert len(decoded.message) < 300
        assert decoded.message.isprintable()
        return
    text_fields = (
        decoded.name,
        decoded.cluster,
        decoded.node,
        decoded.version,
        decoded.sha256,
        decoded.stored_sha256,
    )
    assert all(re.fullmatch(r"[A-Za-z0-9_][A-Za-z0-9._:@+-]*", word) for word in text_fields)
    assert decoded.pki in ("", pki_of(decoded.name))
    assert min(decoded.size, decoded.stored_size, decoded.seconds) >= 0
    # `ahead` is a warning for a date in the future. It must work for every date that was accepted.
    assert decoded.ahead(NOW) == "" or decoded.taken_at > NOW
    assert all(drill.said.isprintable() and len(drill.said) <= MESSAGE_LENGTH for drill in decoded.drills)
    assert Manifest.decode(decoded.encode(), "x.json") == decoded


def test_drill_history_is_capped_and_oversized_manifests_are_refused() -> None:
    backup = manifest(drilled=None)
    for number in range(DRILLS + 20):
        backup = backup.after(
            Drill(NOW + timedelta(hours=number), "n1", ok=True, seconds=1.0, said="\U0001f4a5" * 5000)
        )

    text = backup.encode()
    assert len(text) < MAX_MANIFEST_BYTES
    again = Manifest.decode(text, "x.json")
    assert (len(again.drills), again.drills[-1].at) == (DRILLS, NOW + timedelta(hours=DRILLS + 19))

    for large in (text + b" " * MAX_MANIFEST_BYTES, b"[" * MAX_MANIFEST_BYTES, b"9" * MAX_MANIFEST_BYTES):
        with pytest.raises(Failed, match=r"x\.json is not a backup manifest"):
            Manifest.decode(large, "x.json")


@settings(deadline=None)
@given(st.data())
def test_damaged_manifest_decodes_or_fails_without_a_crash(data: st.DataObject) -> None:
    text = manifest().encode()
    at = data.draw(st.integers(0, len(text) - 1))
    # The text is cut at this position, or the byte there is replaced.
    for damaged in (text[:at], text[:at] + data.draw(st.binary(min_size=1, max_size=1)) + text[at + 1 :]):
        try:
            decoded = Manifest.decode(damaged, "x.json")
        except Failed:
            continue
        assert Manifest.decode(decoded.encode(), "x.json") == decoded


def test_the_last_drill_counts() -> None:
    backup = manifest(drilled=None)
    assert not backup.drilled

    passed = Drill(NOW, "n1", ok=True, seconds=1.0)
    failed = Drill(NOW, "n1", ok=False, seconds=1.0)
    assert backup.after(passed).drilled
    assert not backup.after(passed).after(failed).drilled


def test_names_sort_by_time() -> None:
    times = [datetime(2026, month, day, tzinfo=UTC) for month in (9, 10, 12) for day in (1, 9, 10)]
    assert [name_of("demo", at) for at in times] == sorted(name_of("demo", at) for at in times)
