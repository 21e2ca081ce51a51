"""A setting is accepted under the name of any release, and etcd gets the name that it knows.

For example, `experimental-corrupt-check-time` of 3.5 is `corrupt-check-time` in 3.7. Other old flags became *gates*:
entries of the one flag `feature-gates`. `settings.check` returns the mistakes, so a non-empty result is a refusal.
"""

from itertools import product
from pathlib import Path

import pytest

from etcdctl_remote.desired.etcd import settings, versions
from etcdctl_remote.desired.etcd.owned import OWNED
from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import Version

# The newest patch of each minor version, from 3.4 upwards.
NEWEST = [versions.newest(minor) for minor in versions.minor_versions()]
NEWEST_3_5 = versions.newest("3.5")
# A valid value for each kind of flag.
VALUES = {
    "bool": "true", "uint": 7, "int": 7, "duration": "5m", "retention": "5", "text": "a", "list": ["a"],
}  # fmt: skip


def sample_value(flag: settings.Flag) -> object:
    if flag.name == "auth-token":
        return "simple"
    return flag.choices[0] if flag.choices else VALUES.get(flag.kind, "a")


@pytest.mark.parametrize(("start", "end"), list(product(NEWEST, repeat=2)), ids=str)
def test_every_flag_is_translated_or_refused_between_release_lines(start: Version, end: Version) -> None:
    """Each flag that an inventory may set for the release `start` is given to the release `end`."""
    for flag in settings.flags().values():
        # Skip the flags that only we may set, `feature-gates` itself, and those that `start` lacks.
        if flag.name in OWNED or flag.kind == "gates" or not flag.known_to(start):
            continue
        written = {flag.name: sample_value(flag)}
        if settings.check(written, end):  # refused
            assert not flag.known_to(end)
            continue
        translated = settings.translate(written, end)
        assert all(settings.flags()[name].known_to(end) for name in translated)
        assert (translated == written) is flag.known_to(end)  # only an unknown name is changed
        if settings.GATES in translated:  # the flag has become a gate
            assert translated[settings.GATES] == {flag.gate: "true"}
        else:
            assert list(translated.values()) == [sample_value(flag)]


def test_every_renamed_flag_is_accepted_by_the_newest_release() -> None:
    # `becomes` is the flag that replaces an old one, and `gate` the feature gate that does.
    renamed = [flag for flag in settings.flags().values() if flag.becomes or flag.gate]
    refused = {flag.name for flag in renamed if settings.check({flag.name: sample_value(flag)}, NEWEST[-1])}
    assert refused == {"debug", "log-package-levels"}  # their values do not carry over to `log-level`


def test_null_under_an_old_name_cancels_our_default() -> None:
    """A gate cannot be null, so each gets etcd's own default: off for the first, and on for the second."""
    written = {
        "experimental-initial-corrupt-check": None,
        "experimental-txn-mode-write-with-shared-buffer": None,
    }
    assert settings.resolve(NEWEST[-1], written)["feature-gates"] == (
        "CompactHashCheck=true,InitialCorruptCheck=false,TxnModeWriteWithSharedBuffer=true"
    )


def test_renamed_flags_translate_up_and_back_down() -> None:
    old = {"experimental-corrupt-check-time": "5m", "experimental-enable-lease-checkpoint": "true"}
    new = settings.translate(old, Version(3, 7, 5))
    assert new == {"corrupt-check-time": "5m", "feature-gates": {"LeaseCheckpoint": "true"}}
    assert settings.translate(new, Version(3, 5, 37)) == old


INVENTORY = """\
cluster: demo
version: "3.4.23"
settings:
  # why
  enable-v2: false
  logger: capnslog
  experimental-corrupt-check-time: 5m
nodes:
  n1: 10.0.0.1
  n2: {address: 10.0.0.2, settings: {debug: true}}
"""


def test_invalid_settings_of_all_intermediate_versions_are_reported(tmp_path: Path) -> None:
    path = tmp_path / "inventory.yaml"
    path.write_text(INVENTORY, encoding="utf-8")
    reader.load(path)  # it is valid for its own version
    # `NEWEST[1:]` is the way from 3.5 upwards. Each mistake is reported once, for the first release that has it.
    assert reader.mistakes_at(path, NEWEST[1:]) == [
        f"{path}:5:3: etcd 3.6.18: `enable-v2` was removed in etcd 3.6; remove it",
        f"{path}:6:3: etcd 3.5.37: capnslog was removed in 3.5; expected zap",
        f"{path}:10:38: etcd 3.5.37: `debug` was removed in etcd 3.5; use `log-level` instead",
    ]


def test_at_release_spells_settings_for_the_given_release(tmp_path: Path) -> None:
    """`at_release` gives the same nodes as an inventory in which only the version was changed."""
    path = tmp_path / "inventory.yaml"
    # Remove the three settings that newer releases refuse.
    portable = INVENTORY.replace("  enable-v2: false\n  logger: capnslog\n", "").replace("debug: true", "")
    path.write_text(portable, "utf-8")
    cluster = reader.load(path)
    for version in (cluster.version, *NEWEST):
        text = path.read_text("utf-8").replace("3.4.23", str(version))
        assert settings.at_release(cluster, version).nodes == reader.parse(text, path).nodes
    assert settings.at_release(cluster, Version(3, 7, 5)).node("n1").settings["corrupt-check-time"] == "5m"


def test_an_older_release_gets_no_setting_that_it_lacks(tmp_path: Path) -> None:
    """A member that is rolled back must start, even if the inventory has settings of the newer release."""
    text = "cluster: demo\nversion: 3.6.18\nnodes: {n1: 10.0.0.1}\n"
    plain = reader.parse(text, tmp_path / "inventory.yaml")
    newer = "settings: {max-learners: 2, feature-gates: {SetMemberLocalAddr: true}}"
    cluster = reader.parse(text + newer, plain.source)
    assert settings.at_release(cluster, NEWEST_3_5) == settings.at_release(plain, NEWEST_3_5)
