"""PostgreSQL keeps its primary through a planned outage of etcd, and through a task that is killed in one.

A task pauses Patroni before an outage of etcd, records that under /etcdctl-remote/paused, and resumes it afterwards.
`patroni_pair.running_pair` deploys etcd, and starts the primary pg1 and its replica pg2. With `declared`, Patroni is a
client in the inventory. `pair.keeping(NAME)` asserts that NAME is the primary after the block, with all rows. Its
PostgreSQL must also never have stopped, unless `running=False`. `kill_after` runs a task, and kills it once all hosts have
done the step with the given title.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import adopting, drive, installers, patroni_pair
from tests.cluster.attached import kill_after

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.alone, pytest.mark.timeout(900)]

SWAP = "move * aside*"
"""The title of the step of a restore that swaps the old data for the new."""


def pause_advice(lab):
    """Return what `status` says about the pause that a task has left; empty if there is none."""
    status = drive.run(lab, "status", "-o", "json").json()
    return dict(zip(status["advice_codes"], status["advice"], strict=True)).get("patroni-paused", "")


def await_paused_primary(lab, pair):
    """Wait until `status` names the pause, in which pg1 still leads. So it offers no failover."""
    pair.until(lambda: "pg1" in (advice := pause_advice(lab)) and "patronictl failover" not in advice)


def test_start_after_a_restore_that_was_killed_after_the_swap(lab3, programs):
    """The backup names pg1 as the leader, but pg1 now lacks commits."""
    with patroni_pair.running_pair(lab3, programs, declared=True) as pair:
        restore = f"restore --from {drive.document(lab3, 'backup')['name']} --confirm {lab3.name}"
        pair.switch_over("pg2")
        pair.lag("pg2")  # pg2 commits rows that the replica pg1 does not get
        with pair.keeping("pg2"):
            kill_after(lab3, SWAP, restore)
            # "DCS" is Patroni's word for etcd. The paused primary accepts writes without it.
            pair.until(lambda: "DCS is not accessible" in pair.members["pg2"].log)
            pair.commit("pg2", "create table without_etcd ()")
            pair.assert_resumed(drive.must(lab3, "start", "-y"), "pg2")

        with pair.keeping("pg2"):  # the old data returns with Patroni paused, and the undo must resume it
            drive.must(lab3, "restore", "--undo", "--confirm", lab3.name)

        with pair.keeping("pg2", running=False):  # PostgreSQL may stop meanwhile
            drive.must(lab3, "stop", "--confirm", lab3.name)
            pair.until(lambda: pair.primaries == [])
            kill_after(lab3, SWAP, restore)
            kill_after(lab3, "start etcd", "start -y")
            pair.until(lambda: "patronictl failover --candidate pg2" in pause_advice(lab3))
            drive.must(lab3, "start", "-y")
        assert not execute(lab3.nodes[0], "etcdctl.sh get --prefix /etcdctl-remote/paused")


def test_the_only_member_is_restarted_while_attached_and_is_adopted(lab_factory, programs, tmp_path):
    installer = installers.INSTALLERS["percona"]
    lab = lab_factory(nodes=1, version=installer.version)
    # Patroni's own settings for the etcd that is already installed.
    section = f"etcd3:\n  hosts: {lab.nodes[0].address}:2379\n"
    with (
        installers.installed_cluster(lab, installer, tmp_path),
        patroni_pair.running_pair(lab, programs, declared=False, section=section) as pair,
        pair.keeping("pg1"),
    ):

        def assert_resumes(*words):
            pair.assert_resumed(drive.must(lab, *words, "--confirm", lab.name), "pg1")

        adopting.attach(lab)
        kill_after(lab, "restart etcd", f"restart --confirm {lab.name}")
        await_paused_primary(lab, pair)
        assert_resumes("restart")
        lab.inventory.unlink()
        adopting.write_inventory(lab)
        assert_resumes("adopt")
        assert_resumes("adopt", "--undo")


def test_patroni_is_paused_while_members_of_3_4_stop(lab_factory, programs, release):
    release("3.5.37")
    lab = lab_factory(version="3.4.23")
    with patroni_pair.running_pair(lab, programs, declared=True) as pair, pair.keeping("pg1"):
        kill_after(lab, "restart etcd", "restart -y")
        assert pair.config["pause"] == "on"
        await_paused_primary(lab, pair)
        for line in ("restart", "rotate-certs --ca", "replace-node --name n3", "upgrade --to 3.5.37"):
            pair.assert_resumed(drive.must(lab, *line.split(), "--confirm", lab.name), "pg1")
        assert patroni_pair.SCOPE not in drive.must(lab, "restart", "-n").out


def test_an_undone_adoption_of_3_4_ends_the_pause_before_it_deletes_our_user(
    lab_factory, programs, tmp_path, monkeypatch
):
    # With a configuration file, etcd 3.4 leaves the gateway off, which Patroni needs.
    installer = replace(
        installers.INSTALLERS["percona"], version="3.4.23", settings={"enable-grpc-gateway": True}
    )
    lab = lab_factory(version=installer.version)
    hosts = ",".join(f"{node.address}:2379" for node in lab.nodes)
    section = f"etcd3:\n  hosts: {hosts}\n  username: root\n  password: secret\n"
    monkeypatch.setenv("ROOT_PASSWORD", "secret")
    password = ("--root-password", "env:ROOT_PASSWORD")
    with installers.installed_cluster(lab, installer, tmp_path):
        for command in ("user add root:secret", "user grant-role root root", "auth enable"):
            installers.etcdctl(lab.nodes[0], installer, *command.split())
        with (
            patroni_pair.running_pair(lab, programs, declared=False, section=section) as pair,
            pair.keeping("pg1"),
        ):
            assert adopting.inspect_hosts(lab, *password).code == 0
            for words in (("adopt", *password), ("adopt", "--undo")):
                pair.assert_resumed(drive.must(lab, *words, "-y"), "pg1")
