"""The table of flags is compared with the etcd binary of each release that is available here.

The table is desired/etcd/flags.json, which says which releases have each flag. A *managed* flag (`OWNED`) is one that
the inventory's `settings` may not contain.
"""

import os
import re
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.desired.etcd import settings, versions
from etcdctl_remote.desired.etcd.owned import OWNED
from etcdctl_remote.desired.host.build_host_spec import Membership, flags
from tests.lab.archives import FOR_TESTS
from tests.lab.fixture_types import Release
from tests.unit.desired.inventories import parse_inventory
from tests.waiting import PATIENCE

URL = "http://127.0.0.1:1"
# Valid values of the flags for which `sample_value` cannot derive one from the table.
SAMPLES = {
    "initial-cluster-state": "existing",
    "discovery-fallback": "exit",
    "proxy": "off",
    "v2-deprecation": "write-only",
    "feature-gates": "CompactHashCheck=true",
    "log-output": "default",
}
# Placeholders for the revocation lists, so that the flags that name them are generated too.
REVOCATION_LISTS = {"ca.crl": b"", "peer-ca.crl": b""}
UNDOCUMENTED = {"config-file", "version"}
"""These flags are in the head of the help text, but not in its list."""
# By minor version: flags that etcd accepts, although its help omits them.
MISSING_FROM_HELP = {
    "3.4": {
        "enable-grpc-gateway",
        "experimental-enable-lease-checkpoint-persist",
        "log-output",
        "unsafe-no-fsync",
    },
    "3.5": {"experimental-snapshot-catchup-entries"},
}
STALE_IN_HELP = {"3.7": {"discovery", "discovery-proxy"}}
"""The help of 3.7 still lists these flags, but etcd refuses them: see `test_etcd_refuses_flags_of_other_releases`."""

Etcd = Callable[..., str]


@pytest.fixture(params=FOR_TESTS)
def version(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def etcd(version: str, release: Release, programs: Release, tmp_path: Path) -> Etcd:
    """Return a function that runs this release's etcd and returns its output. etcd never gets as far as serving."""
    release(version)  # skips the test if the release is not available
    program = programs(version) / "etcd"

    def run(*args: str) -> str:
        clean = {key: value for key, value in os.environ.items() if not key.startswith("ETCD_")}
        process = subprocess.run(
            [program, *args], cwd=tmp_path, env=clean, capture_output=True, text=True, timeout=PATIENCE
        )
        return process.stdout + process.stderr

    return run


def sample_value(name: str) -> str:
    """Return a value that this flag accepts."""
    flag = settings.flags()[name]
    if name in SAMPLES:
        return SAMPLES[name]
    if flag.choices:
        return flag.choices[0]
    by_kind = {"bool": "true", "uint": "1", "int": "1", "duration": "1s", "retention": "1h"}
    takes_url = name.endswith("urls") or name == "cors"
    return by_kind.get(flag.kind, URL if takes_url else "x")


@pytest.mark.slow
def test_etcd_help_lists_the_same_flags_as_the_table(version: str, etcd: Etcd) -> None:
    release = versions.parse_known(version)
    listed = set(re.findall(r"(?m)^\s+--([a-z0-9.-]+)", etcd("--help")))
    listed -= STALE_IN_HELP.get(release.minor_version, set())
    unlisted = UNDOCUMENTED | MISSING_FROM_HELP.get(release.minor_version, set())
    assert listed == set(settings.flag_names(release)) - unlisted


def test_etcd_accepts_every_flag_of_the_table(version: str, etcd: Etcd) -> None:
    """etcd gets all flags at once, and must complain only about the last, which does not exist."""
    names = [name for name in settings.flag_names(versions.parse_known(version)) if name not in UNDOCUMENTED]
    output = etcd(*(f"--{name}={sample_value(name)}" for name in names), "--no-etcd-has-this")
    assert "flag provided but not defined: -no-etcd-has-this" in output


def test_etcd_refuses_flags_of_other_releases(version: str, etcd: Etcd) -> None:
    absent = set(settings.flags()) - set(settings.flag_names(versions.parse_known(version)))
    accepted = {
        name
        for name in absent
        if "flag provided but not defined" not in etcd(f"--{name}={sample_value(name)}")
    }
    assert absent
    assert accepted == set()


def test_etcd_accepts_the_generated_command_line(version: str, etcd: Etcd) -> None:
    """With a node's flags, etcd gets as far as reading the certificates, which are missing."""
    cluster = parse_inventory(version=version, extra="ports: {metrics: 2381}\n")
    node = cluster.nodes[0]
    node_flags = flags(cluster, node, Membership("token", "new", REVOCATION_LISTS)) | {
        "listen-client-urls": "https://127.0.0.1:0",
        "listen-peer-urls": "https://127.0.0.1:0",
        "data-dir": "data",
        "cert-file": "missing.crt",
        "peer-cert-file": "missing.crt",
    }
    output = etcd(*(f"--{name}={value}" for name, value in sorted(node_flags.items())))
    assert "not defined" not in output
    assert "missing.crt: no such file" in output, output


def test_every_generated_flag_is_a_setting_or_a_managed_flag(version: str) -> None:
    cluster = parse_inventory(version=version, extra="ports: {metrics: 2381}\npaths: {wal: /wal}\n")
    node_flags = flags(cluster, cluster.nodes[0], Membership("token", "new", REVOCATION_LISTS))
    added_by_us = set(node_flags) - set(cluster.nodes[0].settings)
    # These two are generated but not managed: they default to true, and `settings` may override them.
    assert added_by_us - set(OWNED) == {"client-cert-auth", "peer-client-cert-auth"}
    assert set(node_flags) <= set(settings.flag_names(cluster.version))
