"""Every secret that gives access can be replaced, and the old one then fails.

With auth on, each node holds `token.key`, with which etcd signs its JWTs. Here it also holds `login.key`, the user and
password of our own tasks.
"""

import base64
import http.client
import json
import ssl
import time

import pytest
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, utils

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import adopting, drive
from tests.cluster import declared_clients as clients
from tests.cluster.folders import run_with_confirm
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT

pytestmark = pytest.mark.cluster


def post(lab, path, body, token=""):
    """Ask n1's JSON gateway, with the present certificate of the client `web`."""
    files = lab.state / f"clients/{lab.name}/web/current"
    context = ssl.create_default_context(cafile=files / "ca.crt")
    context.load_cert_chain(files / "client.crt", files / "client.key")
    connection = http.client.HTTPSConnection(lab.nodes[0].address, 2379, timeout=20, context=context)
    try:
        connection.request(
            "POST", f"/v3/auth/{path}", json.dumps(body), {"Authorization": token} if token else {}
        )
        return json.load(connection.getresponse())
    finally:
        connection.close()


def log_in(lab, user, password):
    """Return a token, or "" if the login fails."""
    return post(lab, "authenticate", {"name": user, "password": password}).get("token", "")


def forged_token_gives_root(lab, key):
    """Whether a token that is signed with this key gives root's rights."""

    def base64url(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    _, auth_revision = clients.auth_state(lab.nodes[0])
    claims = {
        "username": "root",
        "revision": auth_revision,
        "exp": int(time.time()) + 600,
    }
    text = b".".join(
        base64url(json.dumps(part).encode()) for part in ({"alg": "ES256", "typ": "JWT"}, claims)
    )
    private_key = serialization.load_pem_private_key(key.encode(), password=None)
    signed = private_key.sign(text, ec.ECDSA(hashes.SHA256()))
    # A JWT's signature is the two numbers of ECDSA, with 32 bytes each, instead of DER.
    signature = b"".join(number.to_bytes(32) for number in utils.decode_dss_signature(signed))
    token = (text + b"." + base64url(signature)).decode()
    return "users" in post(lab, "user/list", body={}, token=token)


@pytest.mark.preinstalled
@pytest.mark.timeout(900)
def test_the_secrets_of_a_compromised_host_fail_after_the_manuals_steps(lab_factory):
    lab = lab_factory(nodes=4)
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    drive.edit(lab, settings="{client-cert-auth: false, auth-token-ttl: 7200}")
    clients.declare(lab, auth=True, web={"kind": "gateway", "prefix": "/app/", "reload": "true"})
    drive.deploy(lab)
    drive.must(lab, "backup")

    # The secrets on n3 give access.
    key, login = (execute(lab.node("n3"), f"cat {drive.PKI}/{name}.key") for name in ("token", "login"))
    user, password = login.strip().split(":")
    payload = log_in(lab, user, password).split(".")[1]  # a JWT is HEADER.PAYLOAD.SIGNATURE
    claims = json.loads(base64.urlsafe_b64decode(payload + "=="))
    assert 7000 < claims["exp"] - time.time() <= 7200  # seconds: the `auth-token-ttl` from above
    assert forged_token_gives_root(lab, key)

    # The manual's steps: replace the host, and then the CA.
    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
    drive.must(lab, "replace-node", "--name", "n3", "--with", "n4", "-y")
    # Kill the run after its fifth step. The next run must still replace the secrets.
    kill_point = ("any", "4", "after")
    killed = drive.run(lab, *kill_point, "rotate-certs", "--ca", "-y", program=PROGRAM_KILLED_AT)
    assert killed.code == KILLED, killed
    clients.run_with_canary(lab, "rotate-certs", "--ca", "-y")
    assert not forged_token_gives_root(lab, key)
    assert log_in(lab, user, password) == ""

    # A restore does not bring the old secrets back.
    run_with_confirm(lab, "restore", "--from", "latest")
    assert not forged_token_gives_root(lab, key)
    assert log_in(lab, user, password) == ""
    drive.assert_converged(lab)


def test_a_password_ends_when_its_client_moves_to_a_certificate(lab_factory, tmp_path):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    with installed_cluster(lab, INSTALLERS["percona"], tmp_path):
        adopting.write_inventory(lab)
        run_with_confirm(lab, "adopt")
        adopting.edit(lab, auth=True, clients={"app": {"hosts": ["n1"], "prefix": "/app/", "reload": "true"}})
        run_with_confirm(lab, "deploy")
        drive.must(lab, "backup")
        password = clients.read(lab, node, "app", "password")

        def put_with_old_password():
            return execute(node, 'etcdctl.sh --user "app:$1" put /app/a 1 2>&1 | tail -n 1', password).strip()

        assert put_with_old_password() == "OK"
        # The adopted cluster had no TLS. Once it has, the client logs in with a certificate.
        adopting.edit(lab, tls={"clients": "both", "peers": "off"})
        run_with_confirm(lab, "deploy")
        assert "password" not in execute(node, 'ls "$1/"', clients.directory(lab, "app")).split()
        assert "authentication failed" in put_with_old_password()
        run_with_confirm(lab, "restore", "--from", "latest")
        assert "authentication failed" in put_with_old_password()
        assert clients.ask(lab, node, "app", "put", "/app/a", "2") == "OK"
        drive.assert_converged(lab)
