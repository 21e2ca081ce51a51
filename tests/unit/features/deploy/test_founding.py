"""A first deploy from a script founds no empty cluster in place of a lost one, and makes no keys that nobody keeps."""

import json
import shutil
import time
from datetime import UTC, datetime, timedelta

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.features.backups.stored.manifest import name_of
from tests.cluster.folders import new_identity
from tests.simulation.endings import node_line
from tests.simulation.fake_hosts import command_result
from tests.simulation.machine import blank_machines
from tests.simulation.site import SiteHost
from tests.simulation.terminal import TYPED, open_terminal, site_world
from tests.unit.features.converge.commits import check_out

NODES = ("n1", "n2", "n3")
DEPLOY = "deploy --yes -o json"


def blank_hosts():
    return site_world(blank_machines())


@pytest.fixture
def site(tmp_path, monkeypatch):
    """Blank hosts, and a backup location outside the operator's folder."""
    terminal = open_terminal(blank_hosts(), tmp_path / "work", monkeypatch)
    nodes = "".join(map(node_line, NODES))
    text = f'cluster: demo\nversion: "3.6.14"\nbackup: {{to: [../nas]}}\nnodes:\n{nodes}'
    (terminal.folder / "inventory.yaml").write_text(text)
    (tmp_path / "nas").mkdir()
    return terminal


def share(site):
    shared = {"at": "../shared", "recipients": [new_identity(site.folder)], "identity": "identity"}
    site.edit("nodes:\n", f"pki: {json.dumps({'shared': shared})}\nnodes:\n")


def store_backup(site, cluster="demo"):
    """Only its name counts: a backup with a lost manifest can still be restored."""
    (site.folder.parent / "nas" / name_of(cluster, datetime.now(UTC))).touch()


def reinstall(site):
    """Lose the hosts' disks, and go on in a new checkout."""
    site.world = blank_hosts()
    check_out(site)


def destroy(site, flags=""):
    answer = site.must(f"destroy {flags}")
    site.world.history.clear()  # the names are free for the members of another cluster
    return answer


def refusal(site, line=DEPLOY):
    """Return the code with which a script is refused. Nothing may have changed."""
    before = list(site.world.done)
    had_store = (site.folder / "certs/demo/current").exists()
    answer = site.run_as_script(line)
    assert answer.code == 4, site.transcript[-1]
    assert (site.world.done, (site.folder / "certs/demo/current").exists()) == (before, had_store)
    return answer.json()["error_code"]


def assert_founds(site, line=DEPLOY):
    assert site.run_as_script(line).code == 0, site.transcript[-1]
    assert len(site.world.observe().serving) == len(NODES)


def test_a_ci_job_makes_no_keys_that_nobody_keeps(site, monkeypatch):
    monkeypatch.setenv("CI", "true")
    assert refusal(site) == "loses-store"
    assert refusal(site, f"{DEPLOY} --confirm demo") == "loses-store", (
        "the job's first run left the folder new"
    )
    assert_founds(site, f"{DEPLOY} --confirm demo --allow loses-store")
    assert_founds(site)  # only the first deploy asks


def test_a_ci_job_with_a_shared_store_needs_no_flag(site, monkeypatch):
    monkeypatch.setenv("CI", "true")
    share(site)
    assert_founds(site)


def test_a_backup_shows_that_blank_hosts_had_a_cluster(site):
    store_backup(site)
    assert refusal(site) == "starts-empty"
    assert site.run_as_script("deploy -n -o json").json()["allow"] == ["starts-empty"]
    site.must("deploy")
    assert any(line.startswith(TYPED) for line in site.transcript), "a person types the cluster's name"


def test_the_backup_of_another_cluster_shows_nothing(site):
    store_backup(site, "demo-2")
    assert_founds(site)


def test_a_location_that_cannot_be_read_may_have_backups(site):
    site.edit("../nas", "../nas, ../not-mounted/backups")
    assert refusal(site) == "starts-empty"


def test_a_backup_of_the_timer_may_outlive_the_installation(site, monkeypatch):
    name = name_of("demo", datetime.now(UTC))
    run = SiteHost.run

    def with_backup(host, command, *arguments, **options):
        if host.name == "n2" and command.script == scripts.load("backups/sizes"):
            return command_result(f"20480 {name}\n")
        return run(host, command, *arguments, **options)

    monkeypatch.setattr(SiteHost, "run", with_backup)
    assert f"`restore --from n2:{name}" in site.run_as_script("deploy --yes").err
    assert refusal(site) == "starts-empty"


@pytest.mark.parametrize("has_identity", [True, False])
def test_the_shared_store_shows_that_blank_hosts_had_a_cluster(site, has_identity):
    share(site)
    assert_founds(site)
    reinstall(site)
    if not has_identity:
        (site.folder / "identity").unlink()
    assert refusal(site) == "starts-empty"


@pytest.mark.parametrize("in_new_checkout", [False, True])
def test_a_first_deploy_that_was_killed_can_be_repeated(site, in_new_checkout):
    share(site)
    shared = site.folder.parent / "shared"
    at_first_step = site.kill_points("deploy")[0]
    site.return_to(at_first_step)
    known = json.loads((site.folder / "certs/demo/history.json").read_text())["copies"]
    for copy in shared.iterdir():
        if copy.name not in known:  # written after the kill
            copy.unlink()
    assert any(shared.iterdir())
    if in_new_checkout:
        check_out(site)
    assert_founds(site)


@pytest.mark.parametrize(
    ("flags", "afterwards"),
    [
        pytest.param("", check_out, id="new checkout"),
        pytest.param("--delete-data", check_out, id="new checkout, deleted data"),
        pytest.param("", reinstall, id="blank hosts"),
    ],
)
def test_destroy_ends_the_danger_for_other_folders(site, flags, afterwards):
    share(site)
    assert_founds(site)
    store_backup(site)
    destroy(site, flags)
    afterwards(site)
    assert_founds(site)


@pytest.mark.slow
def test_the_mark_does_not_cover_the_next_cluster(site):
    assert_founds(site)
    destroy(site)
    assert_founds(site)
    time.sleep(1)  # names have whole seconds
    store_backup(site)
    reinstall(site)
    assert refusal(site) == "starts-empty"


def test_one_location_with_the_mark_is_enough(site):
    site.edit("../nas", "../nas, ../disk/backups")
    disk = site.folder.parent / "disk"
    (disk / "backups").mkdir(parents=True)
    assert_founds(site)
    (disk / "backups" / name_of("demo", datetime.now(UTC))).touch()
    unplugged = shutil.move(disk, site.folder.parent / "unplugged")
    assert "lacks the mark" in destroy(site).err
    shutil.move(unplugged, disk)
    assert_founds(site)


def test_a_destroy_that_asked_nothing_leaves_no_mark(site):
    store_backup(site)
    site.must("certs.init")
    assert site.run_as_script("destroy").code == 0
    assert refusal(site) == "starts-empty"


def test_a_mark_from_the_future_does_not_count(site):
    store_backup(site)
    (
        site.folder.parent
        / "nas"
        / f"demo-{datetime.now(UTC) + timedelta(days=1):%Y%m%dT%H%M%S.%fZ}.destroyed"
    ).touch()
    assert refusal(site) == "starts-empty"
