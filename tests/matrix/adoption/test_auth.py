"""A cluster with auth on is adopted, given root's password.

`adopting.inspect_hosts` runs `adopt --host …`, which reads the hosts and writes the inventory.
`installed_cluster` sets up etcd as another tool would, and writes the key `precious` with the value `kept`.
"""

import base64
from dataclasses import replace

import pytest
import yaml

from etcdctl_remote.features.lab import releases
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import adopting, declared_clients, drive, installers
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.waiting import until

pytestmark = pytest.mark.cluster

PASSWORD_SOURCE = "env:ROOT_PASSWORD"
PASSWORD_FLAG = ("--root-password", PASSWORD_SOURCE)
WIPE = "systemctl kill -s KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/*"
# As Pigsty installs etcd: with TLS, but clients need no certificate.
PIGSTY = replace(
    INSTALLERS["kubespray"], version="3.6.18", user="etcd", settings={"client-cert-auth": "false"}
)


@pytest.mark.parametrize(
    "installer", [PIGSTY, INSTALLERS["percona"], INSTALLERS["ansible-role"]], ids=["pigsty", "http", "3.4"]
)
def test_auth_stays_as_it_is_and_every_task_works(lab_factory, tmp_path, monkeypatch, installer):
    lab = lab_factory(version=installer.version)
    node = lab.nodes[0]
    confirm = ("--confirm", lab.name)

    def as_root(*words):
        return installers.etcdctl(node, installer, "--user=root:se:c ret", *words).split()

    with installed_cluster(lab, installer, tmp_path):
        # Turn auth on. The password has a colon and a blank.
        for words in (
            ("user", "add", "root:se:c ret"),
            ("user", "grant-role", "root", "root"),
            ("auth", "enable"),
        ):
            installers.etcdctl(node, installer, *words)

        # The inspection needs the right password.
        assert "--root-password" in adopting.inspect_hosts(lab).err
        monkeypatch.setenv("ROOT_PASSWORD", "wrong")
        assert adopting.inspect_hosts(lab, *PASSWORD_FLAG).code == exit_codes.USAGE
        monkeypatch.setenv("ROOT_PASSWORD", "se:c ret")
        assert adopting.inspect_hosts(lab, *PASSWORD_FLAG).code == 0

        # Adopt, and undo that.
        before = adopting.files(lab)
        adopted = declared_clients.run_with_canary(lab, "adopt", "-y", *PASSWORD_FLAG)
        assert as_root("user", "list") == ["etcdctl-remote", "root"]  # we have added a user of our own
        drive.must(lab, "adopt", "--undo", "-y")
        # The undo has removed our user and our role, and no file differs from before the adoption.
        assert as_root("user", "list") == ["root"]
        assert as_root("role", "list") == []
        assert adopting.files(lab) ^ before == set()

        # Adopt for good.
        adopted_again = drive.must(lab, "adopt", "-y", *PASSWORD_FLAG)
        journal = "".join(path.read_text() for path in lab.state.glob("*.jsonl"))
        assert "se:c ret" not in adopted.out + adopted.err + adopted_again.err + journal
        # Only Pigsty has TLS without client certificates, and our unit keeps that.
        assert ("--client-cert-auth=false" in execute(node, "systemctl cat etcd")) is (installer is PIGSTY)
        drive.assert_converged(lab)
        assert drive.get(node, "precious") == "kept"  # `installed_cluster` wrote this key

        # Every task works.
        adopting.edit(lab, release={"archive": releases.pattern()})
        for words in (
            ("health",),
            ("status",),
            ("backup",),
            ("defrag", "-y"),
            ("move-leader", "--to", "n2", "-y"),
            ("replace-node", "--name", "n2", *confirm),
        ):
            drive.must(lab, *words)
        allowed = ("--allow", "locks-out", *adopting.allow_v2_loss(installer))  # its tokens are simple ones
        drive.must(lab, "restore", "--from", "latest", *confirm, *allowed)
        drive.must(lab, "rotate-certs", "--ca", *confirm, *adopting.allow_unknown_clients(installer))

        # A declared client gets access only to its prefix.
        adopting.edit(lab, auth=True, clients={"app": {"hosts": ["n1"], "prefix": "/app/"}})
        drive.deploy(lab)
        assert declared_clients.ask(lab, node, "app", "put", "/app/a", "1") == "OK"
        assert "permission denied" in declared_clients.ask(lab, node, "app", "get", "precious")
        drive.assert_converged(lab)


@pytest.mark.parametrize("task", ["adopt", "attach"])
def test_recover_sees_the_lost_quorum_although_nobody_can_log_in(lab_factory, tmp_path, monkeypatch, task):
    lab = lab_factory(version=PIGSTY.version)
    survivor, *others = lab.nodes
    monkeypatch.setenv("ROOT_PASSWORD", "secret")
    with installed_cluster(lab, PIGSTY, tmp_path):
        for words in ("user add root:secret", "user grant-role root root", "auth enable"):
            installers.etcdctl(survivor, PIGSTY, *words.split())
        assert adopting.inspect_hosts(lab, *PASSWORD_FLAG, task=task).code == 0
        adopting.edit(lab, release={"archive": releases.pattern()})
        if task == "adopt":
            drive.must(lab, "adopt", "-y", *PASSWORD_FLAG)
        each(others, lambda node: execute(node, WIPE))

        def error_of_the_survivor():
            members = drive.run(lab, "status", "-o", "json").json()["members"]
            return next(member["error_code"] for member in members if member["node"] == survivor.name)

        until(lambda: error_of_the_survivor() == "no-leader", "the survivor's state", pause=1.0)
        if task == "attach":  # list only the survivor, so that only its data shows the other members
            nodes = yaml.safe_load(lab.inventory.read_text())["nodes"]
            adopting.edit(
                lab, nodes={survivor.name: nodes[survivor.name]}, attach={"root_password": PASSWORD_SOURCE}
            )

        drive.must(lab, "recover", "--confirm", lab.name)
        assert drive.must(lab, "status", "-o", "json").json()["state"] == "healthy"
        output = installers.etcdctl(survivor, PIGSTY, "--user=root:secret", "get", "precious")
        assert output.split() == ["precious", "kept"]


def test_without_roots_password_the_data_moves_by_the_printed_restore(lab_factory, tmp_path, monkeypatch):
    lab = lab_factory(nodes=2, version=PIGSTY.version)
    old, new = lab.nodes
    inventory = lab.inventory.read_text()  # `installed_cluster` removes the file
    old_lab = replace(lab, nodes=(old,))
    with installed_cluster(old_lab, PIGSTY, tmp_path):
        for words in ("user add root:lost", "user grant-role root root", "auth enable"):
            installers.etcdctl(old, PIGSTY, *words.split())
        monkeypatch.setenv("ROOT_PASSWORD", "wrong")
        refusal = adopting.inspect_hosts(old_lab, *PASSWORD_FLAG).err
        assert "`restore --from saved.db --foreign -i NEW_INVENTORY`" in refusal
        database = execute(old, "systemctl stop etcd; base64 /var/lib/etcd/member/snap/db")

    # Restore the old database onto the new host, where root can get a new password.
    (tmp_path / "db").write_bytes(base64.b64decode(database))
    lab.inventory.write_text(inventory)
    adopting.edit(lab, nodes={new.name: new.address})
    allowed = ("--allow", "unverified-backup", "--allow", "locks-out")  # no old endpoint stays
    drive.must(lab, "restore", "--from", str(tmp_path / "db"), "--foreign", "--confirm", lab.name, *allowed)
    execute(new, "echo new | etcdctl.sh user passwd root --interactive=false")
    assert execute(new, "etcdctl.sh --user=root:new get precious").split() == ["precious", "kept"]
