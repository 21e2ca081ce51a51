"""Read a node's certificates in one round trip. The real script runs on files of this machine.

The script prints sections that begin with `@@NAME`, and ends with `@@end`. A `LocalHost` runs it here, and a
`CannedHost` gives a fixed answer. Both record their commands in `asked`.
"""

import hashlib
from datetime import timedelta
from pathlib import Path

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import Failed
from etcdctl_remote.observed.certificates.on_node import NodeCertificates, parse, read
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost, cluster_spec, command_result, fake_session

pytestmark = runs()  # every test runs once for each shell


def host_with_certificates(folder: Path) -> LocalHost:
    """Create certificate files below `folder`, and return this machine as a host."""
    pki = folder / "pki" / "0123"
    pki.mkdir(parents=True)
    (folder / "pki" / "current").symlink_to("0123")
    for name, content in (
        ("server.crt", "a certificate\n\n@@end\n"),  # must not be taken for the end of the script's output
        ("server.key", "a secret"),
        ("note.txt", "x"),
    ):
        (pki / name).write_text(content, encoding="utf-8")
    (pki / "server.key").chmod(0o600)
    (pki / "big.crt").write_bytes(b"x" * 300_000)
    return LocalHost("n1")


def read_certificates(host: CannedHost | LocalHost, folder: Path) -> NodeCertificates:
    """Read a host whose configuration is in `folder`."""
    session = fake_session(host, spec=cluster_spec(size=1, paths=Layout(config=str(folder))))
    return read(session.cluster, session.fleet.hosts[host.name])


def test_certificates_are_read_in_full_and_keys_as_digests(tmp_path: Path) -> None:
    host = host_with_certificates(tmp_path)
    certificates = read_certificates(host, tmp_path)
    assert set(certificates.files) == {"server.crt", "server.key", "big.crt"}
    assert certificates.files["server.crt"].pem == b"a certificate\n\n@@end\n"
    key = certificates.files["server.key"]
    assert (key.mode, key.pem, key.sha256) == (0o600, None, hashlib.sha256(b"a secret").hexdigest())
    assert certificates.files["big.crt"].pem is None  # too large to be sent
    assert certificates.place == f"{tmp_path}/pki/current"
    assert certificates.clock_ahead is not None
    assert abs(certificates.clock_ahead) < timedelta(seconds=30)

    (command,) = host.asked
    assert not command.writes
    assert command.root


def test_no_key_leaves_the_host(tmp_path: Path) -> None:
    host = host_with_certificates(tmp_path)
    read_certificates(host, tmp_path)
    answer = host.run(host.asked[0]).stdout
    assert b"secret" not in answer
    assert b"YSBzZWNyZXQ" not in answer  # "a secret" in base64


@runs("observe/certificates")  # also checks that this script was run
def test_node_without_certificates_has_no_files_and_no_error(tmp_path: Path) -> None:
    certificates = read_certificates(LocalHost("n1"), tmp_path / "none")
    assert certificates.files == {}


def test_truncated_answer_is_an_error() -> None:
    with pytest.raises(Failed, match="the output stopped after 7 bytes"):
        read_certificates(
            CannedHost("n1", {"read certificates": command_result("\n@@fact")}), Path("/etc/etcd")
        )


@pytest.mark.parametrize(
    ("facts", "running", "stale"),
    [
        # The digest is a hash of etcd's configuration: `wanted` is the unit's, and `started` the running process's.
        pytest.param("MainPID=12\nwanted=aa\nstarted=aa", True, False, id="the same digest"),
        pytest.param("MainPID=12\nwanted=aa\nstarted=bb", True, True, id="another digest"),
        pytest.param("MainPID=12\nwanted=aa", True, False, id="the digest of the process is unknown"),
        pytest.param("MainPID=0\nwanted=aa", False, False, id="stopped"),
        pytest.param("", False, False, id="no facts"),
    ],
)
def test_process_is_stale_only_if_its_digest_differs_from_the_unit(
    facts: str, running: bool, stale: bool
) -> None:
    certificates = parse("n1", f"\n@@facts\n{facts}\n@@end\n", asked_at=0.0)
    assert (certificates.running, certificates.stale) == (running, stale)


@pytest.mark.parametrize(
    "output",
    [
        "",
        "@@stat\nx.crt|zz|root|root\nx.crt\n|||\n",  # an invalid mode, and missing fields
        "@@stat\nx.crt|644|root|root\n@@certificates\nx.crt|!!\n",  # not base64
        "@@facts\nclock=١\nclock=nan\n=\n",  # clocks that are no plain numbers
    ],
)
def test_garbage_answer_gives_no_certificates_and_no_crash(output: str) -> None:
    certificates = parse("n1", output, asked_at=0.0)
    assert all(file.pem is None for file in certificates.files.values())
    assert certificates.clock_ahead is None
