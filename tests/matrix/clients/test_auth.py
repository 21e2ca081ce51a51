"""Auth is turned on, by the inventory or by hand, and off again. Every task works while it is on.

`clients.declare` writes the inventory's `auth` and `clients`, and `clients.ask` runs etcdctl with the files that a client
was given. `app` logs in with its certificate, and `pg` with a password. The users `etcdctl-NODE` are those of our own
tasks.
"""

import pytest

from etcdctl_remote.engine.tokens import AT_REBUILD
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import declared_clients as clients
from tests.cluster import drive
from tests.cluster.folders import assert_refused, run_with_confirm
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DECLARED = {
    "app": {"hosts": ["n1"], "prefix": ["/app/", "/other/"]},
    "pg": {"kind": "gateway", "hosts": ["n1"], "prefix": "/service/", "reload": "true"},
}


def test_auth_waits_for_undeclared_clients_and_can_be_turned_off_again(lab3):
    n1, n2, _ = lab3.nodes
    clients.declare(lab3, auth=False, **DECLARED)
    drive.deploy(lab3)
    drive.must(lab3, "backup")
    drive.must(lab3, "backup.schedule", "-y")

    # With an undeclared client connected, auth needs `--allow`. The user `theirs` is not ours, and must stay to the end.
    execute(n1, "etcdctl.sh user add theirs:secret")
    execute(n2, "systemd-run -q -u etcd-watcher /usr/local/bin/etcdctl.sh watch x")
    clients.declare(lab3, auth=True, **DECLARED)
    until(lambda: n2.address in str(drive.ends(lab3, exit_codes.CHANGES, "plan").json()["dangers"]))
    assert_refused(lab3, "locks-out", "deploy", "--confirm", lab3.name)
    done = drive.must(lab3, "deploy", "--confirm", lab3.name, "--allow", "locks-out")
    assert "theirs" in done.err
    auth_is_on, auth_revision = clients.auth_state(n1)
    assert auth_is_on
    assert "jwt" in execute(n1, "systemctl cat etcd")  # etcd issues JWTs, and not its simple tokens

    # Every task works with auth.
    assert drive.document(lab3, "deploy", "-y")["stages"] == []
    clients.run_with_canary(lab3, "restart", "-y")
    for words in (
        ("defrag", "-y"),
        ("move-leader", "-y"),
        ("backup",),
        ("status",),
        ("check",),
        ("rotate-certs", "--force", "-y"),
    ):
        drive.must(lab3, *words)
    assert clients.auth_state(n1) == (auth_is_on, auth_revision)  # no task has changed a user or a role
    assert_scheduled_backup_works(lab3)

    rotate_passwords(lab3)
    restore_a_backup_from_before_auth(lab3)
    narrow_access_and_turn_auth_off(lab3)
    drive.must(lab3, "destroy", "--confirm", lab3.name)


def rotate_passwords(lab):
    n1 = lab.nodes[0]
    old = clients.read(lab, n1, "pg", "password")
    drive.must(lab, "rotate-certs", "--passwords", "-y")
    username, password = (clients.read(lab, n1, "pg", name) for name in ("username", "password"))
    # A new password comes with a new user.
    assert username == "pg@2"
    assert password != old
    assert clients.ask(lab, n1, "pg", "put", "/service/a", "1") == "OK"
    assert "pg" not in clients.users(n1)


def restore_a_backup_from_before_auth(lab):
    n1 = lab.nodes[0]
    oldest = min(backup["name"] for backup in drive.document(lab, "backup.list")["stores"][0]["backups"])
    drive.must(lab, "restore", "--from", oldest, "--confirm", lab.name)
    auth_is_on, _ = clients.auth_state(n1)
    assert auth_is_on
    assert clients.ask(lab, n1, "pg", "put", "/service/a", "2") == "OK"
    drive.must(lab, "restore", "--undo", "--confirm", lab.name)
    assert clients.ask(lab, n1, "pg", "get", "/service/a") == "1"


def narrow_access_and_turn_auth_off(lab):
    n1 = lab.nodes[0]
    clients.declare(lab, auth=True, app={**DECLARED["app"], "prefix": "/app/"})
    assert_refused(lab, "locks-out", "deploy", "--confirm", lab.name)
    assert "permission denied" not in clients.ask(lab, n1, "app", "get", "/other/a")
    run_with_confirm(lab, "deploy", "--allow", "locks-out")
    assert "permission denied" in clients.ask(lab, n1, "app", "get", "/other/a")
    assert clients.users(n1) == ["app", "etcdctl-n1", "etcdctl-n2", "etcdctl-n3", "root", "theirs"]

    # With `auth` unset, auth and its users stay as they are.
    clients.declare(lab, auth=None, app=DECLARED["app"])
    drive.assert_converged(lab)

    clients.declare(lab, auth=False, app=DECLARED["app"])
    assert_refused(lab, "lets-in", "deploy", "--confirm", lab.name)
    run_with_confirm(lab, "deploy", "--allow", "lets-in")
    auth_is_on, _ = clients.auth_state(n1)
    assert not auth_is_on
    assert clients.users(n1) == ["theirs"]
    assert execute(n1, "etcdctl.sh role list") == ""
    drive.assert_converged(lab)


def assert_scheduled_backup_works(lab):
    """The scheduled backup runs as etcd's user, which cannot read our key. No copy of that key may stay in /run."""
    script = "rm -f /var/backups/etcd-*/*; systemctl start etcd-backup; ls /var/backups/etcd-*/ /run"
    listing = "".join(each(lab.nodes, lambda node: execute(node, script)))
    assert ".db" in listing, listing
    assert "backup-key" not in listing, listing


@pytest.mark.parametrize("version", ["3.4.23", "3.5.37", "3.6.18"])
def test_tasks_create_the_users_that_auth_by_hand_lacks(lab_factory, version):
    lab = lab_factory(nodes=4, version=version)
    n1 = lab.node("n1")
    confirm = ("--confirm", lab.name)
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    drive.deploy(lab)
    drive.must(lab, "backup")
    clients.enable_by_hand(lab)
    assert "auth: true" in clients.run_with_canary(lab, "restart", "-y").commands  # against simple tokens
    drive.ends(lab, 0, "restore", "--from", "latest", "-n", codes="lets-in")
    drive.must(lab, "backup")

    # A new member gets its user, also in data from before it joined.
    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
    drive.must(lab, "replace-node", "--name", "n3", "--with", "n4", "-y")
    assert clients.users(n1) == ["etcdctl-n1", "etcdctl-n2", "etcdctl-n4", "root"]
    restore = ("restore", "--from", "latest", *confirm)
    assert AT_REBUILD in assert_refused(lab, "locks-out", *restore)["error"]
    drive.must(lab, *restore, "--allow", "locks-out")
    assert clients.users(lab.node("n4")) == ["etcdctl-n1", "etcdctl-n2", "etcdctl-n4", "root"]
    drive.assert_converged(lab)


def test_without_the_cas_key_the_commands_are_printed(lab_factory):
    """The task cannot create its own user then, so it prints the commands with which root can."""
    lab = lab_factory(nodes=1)
    drive.deploy(lab)
    clients.enable_by_hand(lab)
    for key in lab.state.glob("certs/*/ca/*/*.key"):
        key.unlink()
    done = drive.ends(lab, exit_codes.REFUSED, "backup")
    assert "--user root user add etcdctl-n1 --no-password" in done.err, done
    for words in ("add etcdctl-n1 --no-password", "grant-role etcdctl-n1 root"):
        execute(lab.nodes[0], f"etcdctl.sh --user root:secret user {words}")
    drive.must(lab, "backup")


def test_after_a_failed_reload_the_printed_task_finishes_auth_and_new_passwords(lab_factory):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    confirm = ("--confirm", lab.name)
    declared = {"pg": {**DECLARED["pg"], "reload": "test ! -e /run/etcd-broken"}}
    clients.declare(lab, auth=False, **declared)
    drive.deploy(lab)

    # The reload fails while auth is turned on.
    clients.declare(lab, auth=True, **declared)
    execute(node, "touch /run/etcd-broken")
    assert "deploy" in drive.ends(lab, exit_codes.FAILED, "deploy", *confirm).commands
    auth_is_on, _ = clients.auth_state(node)
    assert not auth_is_on
    execute(node, "rm /run/etcd-broken")
    drive.deploy(lab)
    auth_is_on, _ = clients.auth_state(node)
    assert auth_is_on

    # The reload fails while the passwords are replaced.
    execute(node, "touch /run/etcd-broken")
    assert drive.run(lab, "rotate-certs", "--passwords", "-y").code == exit_codes.FAILED
    assert {"pg", "pg@2"} <= set(clients.users(node))  # the old user stays until the client has reloaded
    execute(node, "rm /run/etcd-broken")
    drive.must(lab, "rotate-certs", "-y")
    assert {"pg", "pg@2"} & set(clients.users(node)) == {"pg@2"}
