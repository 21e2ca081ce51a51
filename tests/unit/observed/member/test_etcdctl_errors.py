"""Of all that a failed etcdctl prints, the line with the cause is picked."""

from pathlib import Path

import pytest

from etcdctl_remote.observed.member import etcdctl

# What etcdctl logs on stderr if the connection is refused.
REFUSED = (
    '{"level":"warn","ts":"2026-11-21T06:28:09.007557Z","logger":"etcd-client","caller":'
    '"v3@v3.6.14/retry_interceptor.go:68","msg":"retrying of unary invoker failed","target":'
    '"etcd-endpoints://0x125c73262f00/127.0.0.1:23810","attempt":0,"error":"rpc error: code = '
    'DeadlineExceeded desc = latest balancer error: connection error: desc = \\"transport: Error while '
    'dialing: dial tcp 127.0.0.1:23810: connect: connection refused\\""}'
)


ERRORS = Path(__file__).parent / "errors"
"""The errors that etcdctl printed on real nodes. Each follows a line `@@FAULT: REQUEST`."""

# etcdctl's output, by its version (the file's name) and the title `FAULT: REQUEST`.
ERROR_OUTPUTS = {
    (path.stem, title): text
    for path in sorted(ERRORS.glob("*.txt"))
    for title, _, text in (block.partition("\n") for block in path.read_text("utf-8").split("@@")[1:])
}
CAUSES = {
    "closed port": "dial tcp 10.230.244.11:2999: connect: connection refused",
    "wrong ca": "authentication handshake failed: tls: failed to verify certificate: "
    "x509: certificate signed by unknown authority",
    "no quorum": "context deadline exceeded",
    "auth": "etcdserver: user name not found",
}
WRONG_CA_IN_3_4 = "authentication handshake failed: x509: certificate signed by unknown authority"


@pytest.mark.parametrize(("version", "title"), ERROR_OUTPUTS)
def test_error_line_gives_the_cause_instead_of_the_timeout(version: str, title: str) -> None:
    """The line names the failed attempt, not the timeout. 3.4 gives the cause only for `endpoint status`."""
    fault, _, request = title.partition(": ")
    expected = CAUSES[fault]
    if version == "3.4.23" and fault in ("closed port", "wrong ca"):
        expected = "no connection to etcd could be made"
        if request == "status":
            expected = CAUSES[fault] if fault == "closed port" else WRONG_CA_IN_3_4
    assert etcdctl.error_line(ERROR_OUTPUTS[version, title]) == expected


def test_error_samples_cover_every_minor_version() -> None:
    assert {version[:3] for version, _ in ERROR_OUTPUTS} == {"3.4", "3.5", "3.6", "3.7"}


@pytest.mark.parametrize(
    ("stderr", "expected"),
    [
        (
            f"{REFUSED}\nError: context deadline exceeded\n",
            "dial tcp 127.0.0.1:23810: connect: connection refused",
        ),
        (
            f"null\n{REFUSED}\nFailed to get the status of endpoint http://x (etcdserver: no leader)\n",
            "etcdserver: no leader",
        ),
        (REFUSED, "dial tcp 127.0.0.1:23810: connect: connection refused"),
        ("Error: rpc error: code = Unknown desc = context deadline exceeded", "context deadline exceeded"),
        ("Error: unhealthy cluster", "unhealthy cluster"),
        ("[]\n\n", ""),
        ("", ""),
        ('{"level":"warn","msg":"unrecognized environment variable"}', ""),
        ('{"torn":', ""),
        ("{not json}", ""),
        ('{"error":null}\n{"error":7}', "7"),
        ("/usr/local/bin/etcdctl: not found", "/usr/local/bin/etcdctl: not found"),
    ],
)
def test_error_line_prefers_plain_text_to_logged_errors(stderr: str, expected: str) -> None:
    assert etcdctl.error_line(stderr) == expected
