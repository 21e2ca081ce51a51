"""Which releases an inventory may name, and the warnings about them.

A *line* is a minor version, such as "3.5". A release is accepted if its line is known, whatever its patch.
"""

import pytest

from etcdctl_remote.desired.etcd import versions
from etcdctl_remote.desired.inventory.model import Version


def test_lines_are_ordered_as_numbers() -> None:
    assert versions.minor_versions() == ("3.4", "3.5", "3.6", "3.7")
    assert versions.newest() == versions.newest("3.7")
    assert (versions.next_minor("3.4"), versions.next_minor("3.7")) == ("3.5", None)


@pytest.mark.parametrize("text", ["3.6.18", "v3.6.18", "3.6.99"])
def test_known_lines_are_accepted_newer_patches_too(text: str) -> None:
    """An unknown patch release does not add or remove flags."""
    assert versions.parse_known(text).minor_version == "3.6"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("3.8.0", r"etcd 3\.8 is not known; expected one of 3\.4"),
        ("2.3.8", r"etcd 2\.3 is not known"),
        ("3.6", r'has no patch number; expected a full version such as "3\.6'),
        ("latest", r"is not a version number; expected X\.Y\.Z"),
        ("3.6.18-rc.1", "is not a version number"),
    ],
)
def test_unknown_lines_and_malformed_versions_are_refused(text: str, message: str) -> None:
    """An unknown minor version may have dropped any flag."""
    with pytest.raises(ValueError, match=message):
        versions.parse_known(text)


def test_advice_warns_about_old_patches_and_end_of_life_lines() -> None:
    for line in ("3.5", "3.6", "3.7"):
        assert versions.advice(versions.newest(line)) == ()
    assert any("corrupts data" in text for text in versions.advice(Version(3, 5, 16)))
    assert any("use 3.5.37 or newer" in text for text in versions.advice(Version(3, 5, 30)))
    assert any("no more fixes" in text for text in versions.advice(Version(3, 4, 45)))
