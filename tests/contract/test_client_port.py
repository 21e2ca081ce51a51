"""Detect which APIs the client port serves, for each version of etcd."""

import pytest

from etcdctl_remote.features.applications.client_port import Api, ApiState, PortClient
from etcdctl_remote.observed.connectivity.setup import Url
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.values.secret import Secret
from tests.contract.tls_member import LoopbackHost, running_member
from tests.lab.archives import FOR_TESTS
from tests.matrix.mistakes.certificates import Certificate, key_pem

pytestmark = [pytest.mark.contract, pytest.mark.slow]


def client_of(member):
    """Return a client for the member's client port, with the certificate that etcdctl uses on the node."""
    pki = member.place / "pki"
    credential = Credential((pki / "etcdctl.crt").read_bytes(), Secret((pki / "etcdctl.key").read_bytes()))
    return PortClient(
        LoopbackHost(), Url("https", "127.0.0.1", member.cluster.ports.client), "127.0.0.1", credential
    )


def states(client):
    """Return the states of gRPC, the JSON gateway and the v2 API, in that order."""
    port = client.ask_all()
    return [port.answer(api).state for api in (Api.GRPC, Api.GATEWAY, Api.V2)]


@pytest.mark.parametrize("version", FOR_TESTS)
def test_api_that_denies_access_still_counts_as_answering(tmp_path, programs, version):
    usual = [ApiState.ANSWERS, ApiState.ANSWERS, ApiState.OFF]
    with running_member(programs(version), tmp_path, version) as member:
        client = client_of(member)
        assert states(client) == usual
        assert client.needs_login() is False

        for words in ("user add root:x", "user grant-role root root", "auth enable"):
            assert member.etcdctl(*words.split())
        assert states(client) == usual
        assert client.needs_login() is True


@pytest.mark.parametrize("version", ["3.4.23", "3.5.37"])
def test_disabled_gateway_and_enabled_v2_are_detected(tmp_path, programs, version):
    with running_member(
        programs(version), tmp_path, version, "--enable-grpc-gateway=false", "--enable-v2"
    ) as member:
        assert states(client_of(member)) == [ApiState.ANSWERS, ApiState.OFF, ApiState.ANSWERS]


@pytest.mark.parametrize("version", ["3.5.37", "3.6.18", "3.7.5"])
def test_a_gateway_whose_certificate_etcd_rejects_fails(tmp_path, programs, version):
    """etcd's gateway is itself a gRPC client of etcd. `--client-cert-file` gives it a certificate from an unknown CA."""
    other_ca = Certificate("other CA")
    untrusted = Certificate("server", other_ca)
    (tmp_path / "server.pem").write_bytes(untrusted.pem() + key_pem(untrusted.key))
    flags = (f"--client-cert-file={tmp_path}/server.pem", f"--client-key-file={tmp_path}/server.pem")
    with running_member(programs(version), tmp_path, version, *flags) as member:
        assert states(client_of(member)) == [ApiState.ANSWERS, ApiState.FAILS, ApiState.OFF]
