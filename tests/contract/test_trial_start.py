"""A trial start with each minor version of etcd: which settings work, which crash it, and which lock clients out.

Before a deploy restarts a member with new settings, the script `install/trial_etcd` starts a throwaway etcd with them.
Its exit code says what failed: the start, or, although etcd runs, `CLIENTS`, a new member (`MEMBERS`), or the
handshake with the running members (`OTHERS`).
"""

import socket
import ssl
import subprocess
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.etcd import settings
from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.trials.new_settings import trial_starts
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.pki.renewal import first_generation, renew_leaves
from etcdctl_remote.plan.steps.snapshot import main_error_line
from etcdctl_remote.plan.steps.trial_start import CLIENTS, MEMBERS, OTHERS
from tests.lab.archives import FOR_TESTS
from tests.lab.fixture_types import Release
from tests.ports import free_port
from tests.shells import runs, sh
from tests.waiting import PATIENCE

pytestmark = pytest.mark.contract

NO_START = 1
"""The script's exit code if etcd does not start."""
RSA_SUITE = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"


NODE = NodeSpec("n1", "127.0.0.1", address="127.0.0.1")


def trial(
    folder: Path, programs: Path, version: str, overrides: Mapping[str, str], peers: Sequence[str] = ()
) -> tuple[int, str]:
    """Try settings with our certificates in `folder`, and return the exit code and the output.

    `peers` are the peer URLs of the running members.
    """
    # Plan the step for a cluster of one with new certificates.
    release = Version.parse(version)
    node = replace(NODE, settings=settings.resolve(release, overrides))
    paths = Layout(config=str(folder), data=str(folder / "data"))
    cluster = ClusterSpec("demo", release, (node,), folder / "inventory.yaml", paths=paths)
    now = datetime.now(UTC)
    generation = renew_leaves(first_generation(cluster, now), cluster, now)
    hosts = {"n1": HostState("n1", arch="amd64")}
    (step,) = trial_starts(DesiredState(cluster, generation, {}), ClusterState(hosts), ["n1"])

    # Run the step's script here, with the certificates in `folder` instead of their directory on a host.
    for file in step.certificates:
        (folder / Path(file.path).name).write_bytes(file.data)
    words = tuple(word.replace(step.pki, str(folder)) for word in step.words)
    step = replace(step, release=str(programs), pki=str(folder), words=words, peers=tuple(peers))
    work = folder / "work"
    work.mkdir()
    done = subprocess.run(
        sh(scripts.load("install/trial_etcd"), *step.arguments),
        cwd=work,
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
    )
    output, _, code = done.stdout.rpartition("@@")  # the last line is @@ and the exit code
    return int(code), output


@pytest.mark.parametrize("version", FOR_TESTS)
def test_trial_start_succeeds_with_quiet_logs_and_slow_elections(
    tmp_path: Path, programs: Release, version: str
) -> None:
    overrides = {"log-level": "error", "election-timeout": "50000", "heartbeat-interval": "5000"}
    assert trial(tmp_path, programs(version), version, overrides) == (0, "\n")


@pytest.mark.parametrize(
    ("version", "overrides", "code", "why"),
    [
        (
            "3.6.18",
            {"cipher-suites": "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"},
            NO_START,
            "missing an HTTP/2-required",
        ),
        (
            "3.4.23",
            {"cipher-suites": "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"},
            NO_START,
            "missing an HTTP/2-required",
        ),
        (
            "3.5.37",
            # Our keys are not RSA keys, so this suite fits no certificate.
            {"cipher-suites": RSA_SUITE, "tls-max-version": "TLS1.2"},
            MEMBERS,
            "no cipher suite supported by both",
        ),
        # 3.4 takes the list for one name, and 3.5 splits it.
        ("3.4.23", {"peer-cert-allowed-cn": "etcd-peer-n1,b"}, MEMBERS, "certificate authentication failed"),
        ("3.5.37", {"peer-cert-allowed-cn": "etcd-peer-n1,b"}, 0, ""),
        ("3.7.5", {"client-cert-allowed-hostname": "a"}, CLIENTS, "certificate authentication failed"),
        ("3.5.37", {"quota-backend-bytes": "4096"}, CLIENTS, "database space exceeded"),
        ("3.6.18", {"log-level": "loud"}, NO_START, "unrecognized level"),
        (
            "3.6.18",
            {"auth-token": "jwt,pub-key=/nowhere,sign-method=RS256"},
            NO_START,
            "/nowhere: no such file",
        ),
    ],
)
def test_trial_start_with_bad_settings_reports_the_cause(
    tmp_path: Path, programs: Release, version: str, overrides: Mapping[str, str], code: int, why: str
) -> None:
    exit_code, text = trial(tmp_path, programs(version), version, overrides)
    assert exit_code == code, text
    assert why in main_error_line(text), text


@runs("install/trial_etcd")
def test_trial_start_detects_a_tls_version_mismatch_with_other_members(
    tmp_path: Path, programs: Release
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        old_peer = threading.Thread(target=_serve_tls_1_2, args=(listener, tmp_path), daemon=True)
        old_peer.start()
        # One member is down, and the other speaks at most TLS 1.2.
        urls = [f"https://127.0.0.1:{free_port()}", f"https://127.0.0.1:{listener.getsockname()[1]}"]
        code, text = trial(tmp_path, programs("3.6.18"), "3.6.18", {"tls-min-version": "TLS1.3"}, peers=urls)
        old_peer.join(PATIENCE)
    assert code == OTHERS, text
    assert "protocol version" in main_error_line(text), text


def _serve_tls_1_2(listener: socket.socket, folder: Path) -> None:
    connection, _ = listener.accept()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.load_cert_chain(folder / "peer.crt", folder / "peer.key")
    with connection, suppress(ssl.SSLError):
        context.wrap_socket(connection, server_side=True)
