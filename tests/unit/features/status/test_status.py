"""`status` has a row for every host, with the days until its first certificate expires.

A `CannedHost` answers a command by the start of its description. In a script's output, `@@NAME` begins a section, and
`@@end` ends the last one.
"""

import base64
from datetime import UTC, datetime, timedelta

from etcdctl_remote.errors import TimedOut, Unreachable
from etcdctl_remote.features.status.status import status
from etcdctl_remote.remote.host import Result
from tests.simulation.fake_hosts import CannedHost, cluster_spec, command_result, fake_session

NO_ROUTE = Unreachable("n3: no route to host", "is it up?")


def test_status_has_a_row_for_silent_and_unreachable_hosts() -> None:
    report = status(
        fake_session(
            CannedHost("n1", {"observe": command_result("nonsense\n@@end\n")}),
            CannedHost("n2", {"observe": TimedOut("late")}),
            unreachable={"n3": NO_ROUTE},
        )
    )
    assert [row.node for row in report.members] == ["n1", "n2", "n3"]
    assert report.members[2].error == "no route to host"
    assert report.tolerates is None, "n2 and n3 were not seen, and may have a quorum without n1"
    assert report.leader is None

    # Now two of the three hosts are seen, and have no member.
    blank = {"observe": command_result("\n@@end\n")}
    report = status(
        fake_session(CannedHost("n1", blank), CannedHost("n2", blank), unreachable={"n3": NO_ROUTE})
    )
    assert report.tolerates == -1  # there is no quorum


def test_a_broken_certificate_does_not_spoil_the_status() -> None:
    broken = certificates_answer("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
    report = status(
        fake_session(
            CannedHost("n1", {"observe": command_result("\n@@end\n"), "read certificates": broken}),
            spec=cluster_spec(size=1),
        )
    )
    assert report.members[0].cert_days is None


def test_status_shows_days_until_the_first_certificate_expires() -> None:
    answers = {
        "observe": command_result("\n@@end\n"),
        "read certificates": certificates_answer(*(certificate(days) for days in (300, 20, 90))),
    }
    report = status(fake_session(CannedHost("n1", answers), spec=cluster_spec(size=1)))
    assert report.members[0].cert_days == 19  # 20 days, rounded down


def certificates_answer(*pems: str) -> Result:
    """Return the answer of a host that has these leaf certificates."""
    named = dict(zip(("server.crt", "peer.crt", "etcdctl.crt"), pems, strict=False))
    stat = "".join(f"{name}|644|root|root\n" for name in named)
    coded = "".join(f"{name}|{base64.b64encode(pem.encode()).decode()}\n" for name, pem in named.items())
    return command_result(f"\n@@stat\n{stat}\n@@certificates\n{coded}\n@@end\n")


def certificate(days: int) -> str:
    """Return a certificate that expires in this many days."""
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.oid.NameOID.COMMON_NAME, "n1")])
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(
        name, name, key.public_key(), x509.random_serial_number(), now, now + timedelta(days)
    )
    signed = builder.sign(key, hashes.SHA256())
    return signed.public_bytes(serialization.Encoding.PEM).decode()
