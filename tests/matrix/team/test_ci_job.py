"""A CI job drives one cluster through eight commits of its inventory, while applications write.

Each job has a new checkout, without a certificate store, a journal or a terminal, and runs only `plan` and `deploy`:
see `tests/cluster/ci_job.py`. The lab has five hosts. n3 is a member all the time, and also the host of the client.
"""

import re
from dataclasses import replace
from datetime import UTC, datetime

import pytest
from cryptography import x509

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import clients, declared_clients, drive, folders, invariants, preinstalled
from tests.cluster.aged_certificates import age_certificates
from tests.cluster.ci_job import Repository
from tests.cluster.client_access import members_accept
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

OLD = "3.5.37"
NEW = "3.6.18"
TIMER = "systemctl is-active etcd-backup.timer || :"
INSTALLED = """ls -d /etc/systemd/system/etcd* /etc/systemd/system/*/etcd* /var/lib/etcd/member 2>/dev/null
find /etc/etcd* -name '*.key' 2>/dev/null; pgrep -x etcd; :"""
"""Lists a node's units, data, keys and process."""

RESTARTS = {"spare-in-use"}
"""The only risk of a commit that restarts members."""


def test_eight_commits_need_only_plan_and_deploy(lab_factory, release, programs, tmp_path):
    lab = lab_factory(nodes=5, version=OLD)
    preinstalled.preinstall(lab, NEW, release(NEW))
    drive.shorten_connect_timeout(lab)
    repository = Repository.create(lab, tmp_path)

    found_cluster(repository)
    writer = tmp_path / "writer"
    clients.equip(with_store(repository), writer, node="n3")
    with clients.writing_patiently(lab, writer, pause=0.25) as writes:
        change_setting(repository)
        add_client_and_change_schedule(repository)
        upgrade_add_and_remove(repository)
        replace_dead_host(repository)
        remove_client(repository, programs(NEW))
        delete_marked_entries_and_renew(repository)
        end_schedule(repository)
    invariants.assert_nothing_lost(members(repository), writes)
    invariants.assert_consistent(members(repository).nodes)
    refuse_earlier_commits(repository)


def found_cluster(repository):
    nodes = repository.inventory["nodes"]
    del nodes["n4"], nodes["n5"]
    repository.inventory["backup"] = {"schedule": "1d"}
    repository.commit()
    assert repository.run_job() == set()
    assert_members(repository, OLD, "n1", "n2", "n3")
    assert_schedule(repository, hours=24, keep=14)


def change_setting(repository):
    repository.inventory["settings"] = {"snapshot-count": 5000}
    repository.commit()
    assert repository.run_job() == RESTARTS
    assert_setting(repository)


def add_client_and_change_schedule(repository):
    repository.inventory["clients"] = {"app": {"hosts": ["n3"], "reload": "true"}}
    repository.inventory["backup"]["schedule"] = {"every": "12h", "keep": 3}
    repository.commit()
    pids = drive.pids(members(repository))
    assert repository.run_job() == set()
    assert drive.pids(members(repository)) == pids
    assert_client_works(repository)
    assert_schedule(repository, hours=12, keep=3)


def upgrade_add_and_remove(repository):
    repository.inventory["version"] = NEW
    add_node(repository, "n4")
    mark_node(repository, "n1")
    repository.commit()
    assert repository.run_job() == RESTARTS
    assert_members(repository, NEW, "n2", "n3", "n4")
    assert_setting(repository)
    assert_client_works(repository)
    assert_schedule(repository, hours=12, keep=3)

    n1 = repository.lab.node("n1")
    assert execute(n1, INSTALLED) == ""
    assert execute(n1, TIMER).strip() == "inactive"
    moved_aside = execute(n1, "ls /var/lib/etcd.*/member/snap/db")
    assert re.fullmatch(r"/var/lib/etcd\.\d{8}T\d{6}/member/snap/db\n", moved_aside)


def replace_dead_host(repository):
    faults.power_off(repository.lab.node("n4"))
    mark_node(repository, "n4")
    add_node(repository, "n5")
    repository.commit()
    assert repository.run_job() == set()
    assert_members(repository, NEW, "n2", "n3", "n5")
    assert_client_works(repository)
    assert_schedule(repository, hours=12, keep=3)


def remove_client(repository, programs):
    lab = repository.lab
    n3 = lab.node("n3")
    copies = repository.place / "app"
    copies.mkdir()
    for name in ("ca.crt", "client.crt", "client.key"):
        (copies / name).write_text(declared_clients.read(lab, n3, "app", name), "utf-8")
    credentials = f"--cacert={copies}/ca.crt --cert={copies}/client.crt --key={copies}/client.key"
    read_key = f"etcdctl --endpoints= {credentials} get probe"
    assert members_accept(members(repository), programs, read_key) == {True}

    repository.inventory["clients"]["app"]["remove"] = True
    repository.commit()
    assert repository.run_job() == RESTARTS
    assert members_accept(members(repository), programs, read_key) == {False}
    assert execute(n3, 'find /etc/etcd-clients -path "*/$1*" 2>/dev/null; :', "app") == ""


def delete_marked_entries_and_renew(repository):
    """Deleting the entries is no change. Then months pass, and the job runs again for the same commit."""
    nodes = repository.inventory["nodes"]
    del nodes["n1"], nodes["n4"], repository.inventory["clients"]
    repository.commit()
    repository.assert_applied()

    age_certificates(with_store(repository))
    assert max(days_left(repository)) < 65
    pids = drive.pids(members(repository))
    assert repository.run_job() == set()
    assert min(days_left(repository)) > 360
    assert drive.pids(members(repository)) == pids


def end_schedule(repository):
    repository.inventory["backup"]["schedule"] = False
    repository.commit()
    assert repository.run_job() == set()
    assert {execute(node, TIMER).strip() for node in members(repository).nodes} == {"inactive"}


def refuse_earlier_commits(repository):
    """Somebody runs old jobs again. Commit 3 has the old version and n1, commit 4 the dead n4, and commit 5 the client."""
    with drive.assert_untouched(members(repository), but="/var/lib/etcd/member"):
        for words in (["plan"], ["deploy", "-y"]):
            error = folders.assert_refused(repository.checkout(3), "inventory-outdated", *words)
            assert "downgrade" not in str(error)
        unreachable = drive.ends(repository.checkout(4), exit_codes.UNREACHABLE, "deploy", "-y")
        assert list(unreachable.hosts) == ["n4"]
        assert "remove-node --name n4" not in unreachable.commands  # it is no member
        refused = drive.ends(repository.checkout(5), exit_codes.REFUSED, "deploy", "-y")
        drive.assert_line(refused, "reverts-access", "clients.app")
    assert execute(repository.lab.node("n1"), INSTALLED) == ""


# -- the inventory -------------------------------------------------------------------------


def add_node(repository, name):
    repository.inventory["nodes"][name] = repository.lab.node(name).address


def mark_node(repository, name):
    repository.inventory["nodes"][name] = {"address": repository.lab.node(name).address, "remove": True}


def members(repository):
    """Return the lab with only the nodes that the inventory has, and does not mark."""
    names = [name for name, entry in repository.inventory["nodes"].items() if isinstance(entry, str)]
    return replace(repository.lab, nodes=tuple(map(repository.lab.node, names)))


# -- the cluster ---------------------------------------------------------------------------


def assert_members(repository, version, *names):
    lab = members(repository)
    voters = {name: f"https://{lab.node(name).address}:2380" for name in names}
    assert invariants.member_list(lab.node("n3")) == voters
    assert invariants.running_releases(lab) == dict.fromkeys(names, version)


def assert_setting(repository):
    for node in members(repository).nodes:
        assert "--snapshot-count=5000" in execute(node, "pgrep -ax etcd").split(), node.name


def assert_client_works(repository):
    lab = members(repository)
    n3 = lab.node("n3")
    endpoints = declared_clients.read(lab, n3, "app", "endpoints").split(",")
    assert sorted(endpoints) == sorted(f"https://{node.address}:2379" for node in lab.nodes)
    assert declared_clients.ask(lab, n3, "app", "put", "/app/key", "1") == "OK"


def assert_schedule(repository, hours, keep):
    """Assert that exactly the members take turns, at this interval and with this limit."""
    lab = members(repository)
    assert {execute(node, TIMER).strip() for node in lab.nodes} == {"active"}
    schedule = drive.document(repository.checkout(), "backup.schedule", "--show")["schedule"]
    assert schedule["nodes"] == [node.name for node in lab.nodes]
    assert (schedule["every_seconds"], schedule["keep"]) == (hours * 3600, keep)


# -- certificates --------------------------------------------------------------------------


def with_store(repository):
    """Return a checkout that has fetched the certificate store."""
    checkout = repository.checkout()
    drive.must(checkout, "plan")
    return checkout


def days_left(repository):
    """List the days until each certificate on the members expires."""
    nodes = members(repository).nodes
    pems = (execute(node, 'cat "$1"', f"{drive.PKI}/{leaf}.crt") for node in nodes for leaf in drive.LEAVES)
    ends = (x509.load_pem_x509_certificate(pem.encode()).not_valid_after_utc for pem in pems)
    return [(end - datetime.now(UTC)).days for end in ends]
