"""Mistakes in the inventory's `clients` and `auth`, and the files that a client gets.

A *client* is an application that uses etcd. It gets a set of files on its `hosts`, in the directory `to`: the CA, a
certificate, a key, and settings for its `kind`. The set's name is derived from its content.
"""

import pytest

from etcdctl_remote.errors import Problem
from etcdctl_remote.features.clients.files import ClientSecrets, client_files
from etcdctl_remote.values.secret import Login, Secret
from tests.unit.desired.inventories import parse_inventory


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        ("auth: true\nclients: {app: {}}", "only the keys under its `prefix`"),
        ("auth: true\nsettings: {auth-token: simple}", "remove `auth-token`"),
        ("auth: true\ntls: {clients: off}\nclients: {k: {kind: apiserver}}", "cannot log in with a password"),
        ("clients: {k: {kind: apiserver, hosts: [cp1], reload: static-pod}}", "add `ready: "),
        ("clients: {n1: {}}", "is the name of a node"),
        ("clients: {app: {group: app}}", "`group` needs `hosts`"),
        ("clients: {app: {hosts: [db1], to: /etc}}", "only this client uses"),
        (
            "clients: {a: {hosts: [db1], to: /srv/x}, b: {hosts: [db1], to: /srv/x/}}",
            "has this directory too",
        ),
        (
            "clients: {a: {hosts: {db: 10.0.0.8}}, b: {hosts: {db: 10.0.0.9}}}",
            "describes the host db differently",
        ),
        ("clients: {app: {kind: patrony}}", "patroni"),
    ],
)
def test_unworkable_client_or_auth_settings_are_refused(lines, message):
    with pytest.raises(Problem) as caught:
        parse_inventory(extra=f"{lines}\n")
    assert message in str(caught.value)


def files_of_client(kind, login=None):
    """Return the set of files for one client of this kind, whose Unix group is `app`."""
    cluster = parse_inventory(extra=f"clients: {{app: {{kind: {kind}, hosts: [db1], group: app}}}}\n")
    secrets = ClientSecrets(b"ca", b"certificate", Secret(b"key"), login)
    return client_files(cluster, cluster.clients[0], secrets, {"n1": "https://10.0.0.1:2379"})


@pytest.mark.parametrize("kind", ["grpc", "gateway", "patroni", "apiserver", "prometheus"])
def test_only_the_clients_group_reads_a_file_with_its_key_or_password(kind):
    for file in files_of_client(kind, Login("app", Secret(b"a-password"))).files:
        is_secret = file.data == b"key" or b"a-password" in file.data
        expected = (0o640, "root", "app") if is_secret else (0o644, "root", "root")
        assert (file.mode, file.owner, file.group) == expected


def test_a_new_password_is_a_new_set_of_files():
    def name_of_set(password):
        return files_of_client("patroni", Login("app", Secret(password))).name

    assert name_of_set(b"a") == name_of_set(b"a") != name_of_set(b"b")
