"""The table of flags against the programs themselves, for each release that can be had here."""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.desired.etcd import settings, versions
from etcdctl_remote.desired.etcd.owned import OWNED
from etcdctl_remote.desired.host.build_host_spec import Membership, flags
from etcdctl_remote.lab.releases import FOR_TESTS
from tests.lab.fixture_types import Release
from tests.unit.desired.inventories import parse_inventory
from tests.waiting import PATIENCE

URL = "http://127.0.0.1:1"
SAMPLES = {
    "initial-cluster-state": "existing",
    "discovery-fallback": "exit",
    "proxy": "off",
    "v2-deprecation": "write-only",
    "feature-gates": "CompactHashCheck=true",
    "log-output": "default",
}
LISTED = {"ca.crl": b"", "peer-ca.crl": b""}
UNDOCUMENTED = {"config-file", "version"}
"""These flags are in the head of the help text, but not in its list."""
FORGOTTEN_BY_HELP = {
    "3.4": {
        "enable-grpc-gateway",
        "experimental-enable-lease-checkpoint-persist",
        "log-output",
        "unsafe-no-fsync",
    },
    "3.5": {"experimental-snapshot-catchup-entries"},
}
HELP_IS_STALE = {"3.7": {"discovery", "discovery-proxy"}}
"""Still in the help text of 3.7, and refused by its program (the next test proves it)."""

Etcd = Callable[..., str]


@pytest.fixture(params=FOR_TESTS)
def version(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def etcd(version: str, release: Release, programs: Release, tmp_path: Path) -> Etcd:
    """Return a function that runs this release's etcd and returns its output. etcd never gets as far as serving."""
    release(version)
    program = programs(version) / "etcd"

    def run(*args: str) -> str:
        clean = {key: value for key, value in os.environ.items() if not key.startswith("ETCD_")}
        done = subprocess.run(
            [program, *args], cwd=tmp_path, env=clean, capture_output=True, text=True, timeout=PATIENCE
        )
        return done.stdout + done.stderr

    return run


def sample(name: str) -> str:
    """Give a value that this flag accepts."""
    flag = settings.flags()[name]
    if name in SAMPLES or flag.choices:
        return SAMPLES.get(name) or flag.choices[0]
    kinds = {"bool": "true", "uint": "1", "int": "1", "duration": "1s", "retention": "1h"}
    return kinds.get(flag.kind, URL if name.endswith("urls") or name == "cors" else "x")


@pytest.mark.slow
def test_etcd_help_lists_the_same_flags_as_the_table(version: str, etcd: Etcd) -> None:
    release = versions.parse_known(version)
    listed = set(re.findall(r"(?m)^\s+--([a-z0-9.-]+)", etcd("--help")))
    listed -= HELP_IS_STALE.get(release.line, set())
    unlisted = UNDOCUMENTED | FORGOTTEN_BY_HELP.get(release.line, set())
    assert listed == set(settings.flag_names(release)) - unlisted


def test_etcd_accepts_every_flag_of_the_table(version: str, etcd: Etcd) -> None:
    """etcd gets all flags at once, and must complain only about the last, which does not exist."""
    known = [name for name in settings.flag_names(versions.parse_known(version)) if name not in UNDOCUMENTED]
    said = etcd(*(f"--{name}={sample(name)}" for name in known), "--no-etcd-has-this")
    assert "flag provided but not defined: -no-etcd-has-this" in said


def test_etcd_refuses_flags_of_other_releases(version: str, etcd: Etcd) -> None:
    absent = set(settings.flags()) - set(settings.flag_names(versions.parse_known(version)))
    taken = {
        name for name in absent if "flag provided but not defined" not in etcd(f"--{name}={sample(name)}")
    }
    assert absent
    assert taken == set()


def test_etcd_accepts_the_generated_command_line(version: str, etcd: Etcd) -> None:
    """With a node's flags, etcd gets as far as reading the certificates, which are missing."""
    cluster = parse_inventory(version=version, extra="ports: {metrics: 2381}\n")
    node = cluster.nodes[0]
    line = flags(cluster, node, Membership("token", "new", LISTED)) | {
        "listen-client-urls": "https://127.0.0.1:0",
        "listen-peer-urls": "https://127.0.0.1:0",
        "data-dir": "data",
        "cert-file": "missing.crt",
        "peer-cert-file": "missing.crt",
    }
    said = etcd(*(f"--{name}={value}" for name, value in sorted(line.items())))
    assert "not defined" not in said
    assert "missing.crt: no such file" in said, said


def test_every_generated_flag_is_a_setting_or_a_managed_flag(version: str) -> None:
    cluster = parse_inventory(version=version, extra="ports: {metrics: 2381}\npaths: {wal: /wal}\n")
    line = flags(cluster, cluster.nodes[0], Membership("token", "new", LISTED))
    ours = set(line) - set(cluster.nodes[0].settings)
    assert ours - set(OWNED) == {"client-cert-auth", "peer-client-cert-auth"}, "true, unless they are set"
    assert set(line) <= set(settings.flag_names(cluster.version))
