"""Restores in place under other tools' units.

`changed_after_backup` attaches to a cluster, backs it up with the key `precious` set to "kept", and then sets it to
"later". So the value shows which data is in use. `kill_after` runs a task, and kills it once all hosts have done the step
with the given title. The files `*Z.db` are backups, named by their time.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive, installers
from tests.cluster.attached import changed_after_backup, run
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster

# Take a host back to before the swap: the old data is in place, and the restored data waits beside it.
UNSWAP = """cd "$1"; mkdir etcdctl-remote.restored; mv member etcdctl-remote.restored/
mv moved-aside.*/member .; rm -r moved-aside.*
chown --reference=. etcdctl-remote.restored"""


@pytest.mark.parametrize("name", ["debian", "how-to"])
def test_restore_undo_and_recover(lab3, tmp_path, name):
    confirm = f"--confirm {lab3.name}"
    installer = INSTALLERS[name]
    with changed_after_backup(lab3, name, tmp_path) as etcdctl:
        inventory_before = lab3.inventory.read_text()

        # A unit that requires etcd must be active after the restore.
        execute(
            lab3.nodes[0],
            'systemd-run --unit client -p "Requires=$1" -p "After=$1" sleep 300',
            installer.unit,
        )
        run(lab3, f"restore --from latest {confirm}")
        assert (
            execute(lab3.nodes[0], "systemctl is-active client; systemctl stop client; :").strip() == "active"
        )
        assert etcdctl("get", "precious") == "kept"
        assert lab3.inventory.read_text() != inventory_before  # the restore wrote the new cluster ID

        # The undo works with an inventory that still has the old ID.
        lab3.inventory.write_text(inventory_before)
        run(lab3, f"restore --undo {confirm}")
        attached.refused(lab3, f"restore --undo {confirm}")  # there is nothing left to undo
        assert etcdctl("get", "precious") == "later"

        # `recover` works only once the quorum is lost.
        attached.refused(lab3, f"recover {confirm}")
        etcdctl("put", "precious", "last")
        for node in lab3.nodes[1:]:
            execute(node, 'systemctl stop "$1"; rm -r "$2"', installer.unit, installer.data)
        run(lab3, f"recover {confirm}")
        assert etcdctl("get", "precious") == "last"


@pytest.mark.parametrize(("flags", "value"), [("--from latest", "kept"), ("--undo", "later")])
def test_a_restore_that_has_reached_two_hosts(lab3, tmp_path, flags, value):
    confirm = f"--confirm {lab3.name}"
    with changed_after_backup(lab3, "percona", tmp_path) as etcdctl:
        attached.kill_after(lab3, "move * aside*", f"restore --from latest {confirm}")
        execute(lab3.nodes[1], UNSWAP, INSTALLERS["percona"].data)
        assert attached.reports_unfinished_run(lab3)
        attached.refused(lab3, f"defrag {confirm}", codes="restore-unfinished")
        assert "recover --node NODE" in attached.refused(lab3, f"recover {confirm}").commands
        assert "`restore --undo`" in attached.refused(lab3, "start -y").json()["hint"]
        assert not any(attached.processes(lab3))
        run(lab3, f"restore {flags} {confirm}")
        assert etcdctl("get", "precious") == value


def test_a_member_outside_the_inventory_must_be_off_and_adoption_can_follow(lab3, tmp_path):
    restore = f"restore --from latest --confirm {lab3.name}"
    with installed_cluster(lab3, INSTALLERS["kubespray"], tmp_path):
        adopting.attach(lab3)
        run(lab3, "backup")
        # Take n3 out of the inventory, while it stays a member.
        adopting.edit(lab3, nodes={node.name: node.address for node in lab3.nodes[:2]})
        assert list(attached.refused(lab3, restore).hosts) == ["n3"]
        execute(lab3.nodes[2], "systemctl stop etcd")
        assert f"{lab3.nodes[2].address}:2380" in run(lab3, restore).err  # the note on the former member
        assert "adopt" in drive.must(lab3, "adopt").commands


def test_an_undo_skips_data_that_was_never_in_use_and_a_run_that_changed_nothing(lab3, tmp_path):
    restore = f"restore --from latest --confirm {lab3.name}"
    undo = f"restore --undo --confirm {lab3.name}"
    with changed_after_backup(lab3, "percona", tmp_path) as etcdctl:
        (older,) = lab3.inventory.parent.rglob("*Z.db")
        run(lab3, "backup")
        etcdctl("put", "precious", "newest")

        # The data of this killed restore is never in use.
        attached.kill_after(lab3, "move * aside*", restore)
        run(lab3, f"restore --from {older.name} --confirm {lab3.name}")
        assert etcdctl("get", "precious") == "kept"
        run(lab3, undo)
        assert etcdctl("get", "precious") == "newest"

        run(lab3, restore)
        attached.kill_after(lab3, "write *.unfinished", restore)
        run(lab3, undo)  # ends the killed run, which has replaced no data
        assert etcdctl("get", "precious") == "later"
        run(lab3, undo)  # undoes the finished restore before it
        attached.refused(lab3, undo)
        assert etcdctl("get", "precious") == "newest"


def test_patroni_gets_no_old_leader_and_its_pause_is_reported(lab3, tmp_path):
    installer = INSTALLERS["percona"]
    # The keys of a Patroni cluster whose leader is `a`. No Patroni runs, so the task cannot end the pause.
    keys = {
        "config": '{"ttl": 30, "loop_wait": 1, "retry_timeout": 1}',
        "initialize": "7",
        "leader": "a",
        "members/a": '{"api_url": "http://a"}',
    }
    with installed_cluster(lab3, installer, tmp_path):
        lease = installers.etcdctl(lab3.nodes[0], installer, "lease", "grant", "600").split()[1]
        for name, value in keys.items():
            leased = [f"--lease={lease}"] if name in ("leader", "members/a") else []
            installers.etcdctl(lab3.nodes[0], installer, "put", f"/service/pg/{name}", value, *leased)

        adopting.attach(lab3)
        run(lab3, "backup")
        run(lab3, f"restore --from latest --confirm {lab3.name}", code=exit_codes.FAILED)
        assert installers.etcdctl(lab3.nodes[0], installer, "get", "/service/pg/leader").strip() == ""
        assert attached.status(lab3)["advice_codes"] == ["restore-unfinished", "patroni-paused"]
