"""The first fault that an application would meet after it has connected to a member.

`Certificate(name, issuer, addresses)` describes a certificate; without an issuer it is a CA. etcd has three APIs: gRPC,
the JSON gateway, and v2.
"""

from dataclasses import replace

import pytest
from cryptography import x509

from etcdctl_remote.features.applications.client_port import Api, ApiAnswer, ApiState, ClientPort
from etcdctl_remote.features.applications.endpoints import ApplicationHost
from etcdctl_remote.features.applications.members import MemberDemands
from etcdctl_remote.features.applications.rules import ApplicationAccess
from etcdctl_remote.features.applications.settings import EtcdSettings, Setting
from etcdctl_remote.features.applications.tls_files import ClientTlsFiles
from etcdctl_remote.observed.certificates.pem_files import parse_bundle
from etcdctl_remote.observed.connectivity.attempt import Reach, Reply
from etcdctl_remote.observed.connectivity.host_facts import HostFacts
from etcdctl_remote.observed.connectivity.setup import MemberSetup, Url
from etcdctl_remote.remote.fleet import Fleet
from tests.matrix.mistakes.certificates import PAST, SERVER, Certificate

URL = Url("https", "10.0.0.1", 2379)
CA = Certificate("etcd CA")
SERVED = Certificate("server", CA, (URL.host,))
CLIENT = Certificate("client", CA)
ANSWERS = ApiAnswer(ApiState.ANSWERS)


def bundle(certificate):
    return parse_bundle(certificate.pem())


def member(served=SERVED, v2=ApiState.OFF, flags=None, **demands):
    """Return a member that serves the certificate `served`, and demands a client certificate from `CA`.

    `v2` is the state of its v2 API. `needs_login=True` among the `demands` means that etcd's auth is on.
    """
    port = ClientPort(
        Reply(Reach.OK, certificate=served.pem()),
        {Api.GRPC: ANSWERS, Api.GATEWAY: ANSWERS, Api.V2: ApiAnswer(v2)},
    )
    setup = MemberSetup("n1", {"client-cert-auth": "true", **(flags or {})}, "--{}".format)
    return MemberDemands(
        setup, (URL,), client_cas=bundle(CA), url=URL, port=port, needs_certificate=True, **demands
    )


def first_fault(*members, chain=None, trusted=CA, users=None, **changes):
    """Return the fault at the first member. By default, the application is like a working API server.

    It presents `chain` and trusts the CA `trusted`. `users` are etcd's users, and `changes` replace its settings.
    """
    file_settings = {
        name: Setting(f"{name}:", "file:1", f"/{name}")
        for name in ("section", "endpoints", "scheme", "ca", "certificate", "key")
    }
    settings = replace(EtcdSettings("app", Api.GRPC, urls=(URL,), **file_settings), **changes)
    members = members or (member(),)
    host = ApplicationHost(None, HostFacts(), "prod", members, Fleet({}))
    tls = ClientTlsFiles(
        fault=None,
        trusted=bundle(trusted),
        has_more_cas=False,
        chain=chain or bundle(CLIENT),
        key_was_compared=True,
        is_always_loaded=False,
    )
    return ApplicationAccess(host, URL, members[0], members[0].port, settings, tls, users).first_fault()


def test_fitting_settings_have_no_fault():
    assert first_fault() is None
    assert first_fault(member(needs_login=True), users=["client"]) is None


@pytest.mark.parametrize(
    ("certificate", "words"),
    [
        (replace(CLIENT, days=PAST), "it expired on"),
        (replace(CLIENT, usages=(SERVER,)), "lacks the usage clientAuth"),
        (replace(CLIENT, issuer=Certificate("etcd CA")), "with another key"),  # a new CA of the same name
    ],
)
def test_certificates_that_etcd_rejects(certificate, words):
    assert words in first_fault(chain=bundle(certificate)).problem


def test_a_revoked_certificate_and_one_without_the_allowed_name():
    chain = bundle(CLIENT)
    assert "is revoked" in first_fault(member(revoked={chain[0].serial}), chain=chain).problem
    assert (
        "--client-cert-allowed-hostname"
        in first_fault(member(flags={"client-cert-allowed-hostname": "a"})).problem
    )


def test_a_server_certificate_that_the_application_rejects():
    assert 'does not trust "etcd CA"' in first_fault(trusted=Certificate("other")).problem
    assert "lacks 10.0.0.1" in first_fault(member(replace(SERVED, addresses=("10.0.0.2",)))).problem


def test_no_fault_is_found_in_what_the_application_does_not_check():
    misnamed = member(replace(SERVED, addresses=("10.0.0.2",)))
    assert first_fault(misnamed, checks_name=False) is None
    assert first_fault(misnamed, trusted=Certificate("other"), checks_name=False).code == "wrong-certificate"
    assert first_fault(misnamed, trusted=Certificate("other"), checks_ca=False) is None


def test_an_intermediate_ca_is_enough_for_go_and_a_warning_for_python():
    intermediate = Certificate(
        "issuing", CA, usages=(), extensions=(x509.BasicConstraints(ca=True, path_length=None),)
    )
    reached = member(replace(SERVED, issuer=intermediate))
    assert first_fault(reached, trusted=intermediate) is None  # as a Go program
    fault = first_fault(reached, trusted=intermediate, needs_root_ca=True)  # as a Python program
    assert "lacks the root CA" in fault.problem
    assert not fault.basis.is_decisive


def test_a_move_to_v3_is_advised_only_if_no_member_may_serve_v2():
    assert str(first_fault(member(), member(), api=Api.V2).fix) == "rename that section to etcd3:"
    for other in (ApiState.ANSWERS, ApiState.UNTRIED, ApiState.FAILS):
        assert "etcd3" not in str(first_fault(member(), member(v2=other), api=Api.V2).fix)


def test_with_auth_the_gateway_needs_a_password_and_a_certificate_without_a_name():
    with_auth = member(needs_login=True)
    nameless = bundle(replace(CLIENT, name=""))
    login = {"api": Api.GATEWAY, "user": Setting("username", "file:1", "pg")}
    assert "has a common name" in first_fault(with_auth, has_password=True, **login).problem
    assert "has no password" in first_fault(with_auth, chain=nameless, **login).problem
    assert first_fault(with_auth, chain=nameless, has_password=True, **login) is None
    # Without `login`, the application uses gRPC, where the common name is its user.
    assert "only by the common name" in first_fault(with_auth, chain=nameless).problem
