"""A dangerous setting that takes effect at the next start is reported with its file, and no task starts that member.

The setting is mostly `force-new-cluster`, with which a member drops all others from the cluster. It can hide in many places,
such as a *drop-in*: a file that adds lines to a unit.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, drive, follow_advice, saved_cluster
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.lab.archives import BUILT_WITH_GO
from tests.waiting import until

pytestmark = pytest.mark.cluster

UNIT = "/etc/systemd/system/etcd.service"
DROP_IN = f"{UNIT}.d/mine.conf"
FORCE = "ETCD_FORCE_NEW_CLUSTER=true"
RELOAD = "systemctl daemon-reload\n"
MANAGER = "/etc/systemd/system.conf.d/mine.conf"  # a drop-in for systemd itself
ALIAS = "/etc/systemd/system/etcd2.service"  # another name of the unit, whose drop-ins count too
FOR_ALL = "/run/systemd/system.control/service.d/mine.conf"  # a drop-in for every service


def script_to_write(path, line, section="Service"):
    return f"mkdir -p $(dirname {path}); printf '%s\\n' '[{section}]' '{line}' >{path}\n"


FORCE_IN_DROP_IN = script_to_write(DROP_IN, f"Environment={FORCE}")
# A drop-in that replaces `ExecStart` with a copy of the unit's own command, which is harmless.
# sed prints from `ExecStart=` to the first line that does not end with a backslash.
OWN_COMMAND = (
    script_to_write(DROP_IN, "ExecStart=") + f"sed -n '/^ExecStart=/,/[^\\\\]$/p' {UNIT} >>{DROP_IN}\n"
)
# For each place of a dangerous setting: the script that puts it there, and what the advice must name.
SOURCES = (
    (script_to_write(FOR_ALL, f"Environment={FORCE}"), FOR_ALL),
    (script_to_write(f"{ALIAS}.d/a.conf", f"Environment={FORCE}") + f"ln -s etcd.service {ALIAS}", f"{ALIAS}.d/a.conf"),
    # The file is deleted without a reload, so systemd still has its setting.
    (FORCE_IN_DROP_IN + RELOAD + f"rm {DROP_IN}", DROP_IN),
    # systemd replaces %p with the unit's name.
    (script_to_write(DROP_IN, "EnvironmentFile=-/etc/default/%p") + f"echo {FORCE} >/etc/default/etcd", "/etc/default/etcd"),
    (OWN_COMMAND + f"sed -i 's/--name=n2/--name other/' {DROP_IN}\n" + RELOAD, "--name=other"),
    (script_to_write(DROP_IN, "Environment=ETCD_CONFIG_FILE=/etc/mine.yml") + RELOAD, "/etc/mine.yml"),
    (f"systemctl set-environment {FORCE}", "unset-environment"),
    (script_to_write(MANAGER, f"DefaultEnvironment={FORCE}", section="Manager") + RELOAD, MANAGER),
    (f"cp -a /var/lib/etcd /srv/old; sed -i 's#--data-dir=[^ ]*#--data-dir=/srv/old#' {UNIT}", "--data-dir=/srv/old"),
)  # fmt: skip


@pytest.fixture
def lab(lab3):
    saved_cluster.restore(lab3)
    drive.put(lab3.node("n1"), "precious", "kept")
    yield lab3
    clean = f"rm -rf {ALIAS}* {FOR_ALL}* {MANAGER} /srv/old; systemctl unset-environment {FORCE}"
    execute(lab3.node("n2"), clean)


def assert_refused(lab, *words, code=exit_codes.REFUSED, file=DROP_IN):
    """Run a task, and assert that it exits with `code` and names the file that has the setting."""
    done = drive.run(lab, *words)
    assert done.code == code, str(done)
    assert file in done.out + done.err, str(done)


@pytest.mark.preinstalled
def test_every_source_is_named_and_its_advice_takes_the_setting_away(lab):
    for script, culprit in SOURCES:
        execute(lab.node("n2"), script)
        status = drive.document(lab, "status")
        assert (status["state"], len(status["advice"])) == ("degraded", 1), (script, status)
        assert culprit in status["advice"][0]
        execute(lab.node("n2"), follow_advice.next_command(status["advice"], lab).text)
        assert drive.document(lab, "status")["advice"] == [], script

    # In our own unit, `deploy` takes the setting away.
    execute(lab.node("n2"), f"sed -i 's/--name=n2/& --force-new-cluster/' {UNIT}\n{RELOAD}")
    assert_refused(lab, "restart", "-y", file=UNIT)
    assert follow_advice.follow(lab) == ["deploy"]

    # A harmless drop-in blocks no restart.
    execute(lab.node("n2"), OWN_COMMAND + RELOAD)
    drive.must(lab, "restart", "-y", "--node", "n2")
    assert {drive.get(node, "precious") for node in lab.nodes} == {"kept"}


@pytest.mark.preinstalled
def test_no_task_starts_or_restarts_the_member(lab):
    drive.must(lab, "backup")
    execute(lab.node("n2"), FORCE_IN_DROP_IN + RELOAD)
    before = drive.pids(lab)
    confirm = ("--confirm", lab.name)

    # While all members run.
    assert_refused(lab, "check", code=exit_codes.FAILED)
    assert_refused(lab, "may", "--node", "n2")
    assert_refused(lab, "plan")
    for task in (
        "restart",
        "reboot",
        "deploy",
        "stop",
        "rotate-certs --ca",
        f"upgrade --to {BUILT_WITH_GO[-1]}",
    ):
        assert_refused(lab, *task.split(), *confirm)
    assert_refused(lab, "restore", "--from", "latest", *confirm)
    assert_refused(lab, "replace-node", "--name", "n2", *confirm)
    assert drive.pids(lab) == before

    # With n2 and n3 stopped, `start` starts only n3.
    for node in lab.nodes[1:]:
        execute(node, "systemctl stop etcd")
    assert_refused(lab, "start", "-y", code=exit_codes.FAILED)
    assert [name for name, pid in drive.pids(lab).items() if pid] == ["n1", "n3"]

    # With n2 as the only survivor.
    for name in ("n1", "n3"):
        execute(lab.node(name), "systemctl stop etcd; rm -r /var/lib/etcd/member")
    assert_refused(lab, "recover", *confirm)


@pytest.mark.preinstalled
def test_a_member_stays_stopped_if_the_command_of_a_reboot_leaves_the_setting(lab):
    assert_refused(lab, "reboot", "-y", "--node", "n2", "--run", FORCE_IN_DROP_IN + RELOAD)
    # No unit of ours is left that would start the member later.
    assert execute(lab.node("n2"), "systemctl list-units --no-legend 'etcdctl-remote-start-*'") == ""
    assert drive.pids(lab)["n2"] == 0
    follow_advice.follow(lab)
    assert drive.get(lab.node("n2"), "precious") == "kept"


@pytest.mark.preinstalled
def test_a_cluster_whose_members_were_ejected_is_degraded(lab):
    # n2 starts once with force-new-cluster, which removes the other members, and they exit.
    execute(lab.node("n2"), FORCE_IN_DROP_IN + RELOAD + f"systemctl restart etcd; rm {DROP_IN}\n" + RELOAD)
    until(lambda: len([pid for pid in drive.pids(lab).values() if pid]) == 1, pause=0.5)
    status = drive.document(lab, "status")
    assert status["state"] == "degraded"
    assert [member["node"] for member in status["members"] if member["error"]] == ["n1", "n3"]


def test_a_first_deploy_refuses_a_setting_that_an_earlier_cluster_has_left(lab3):
    execute(lab3.node("n2"), FORCE_IN_DROP_IN)
    with drive.assert_untouched(lab3):
        assert_refused(lab3, "deploy", "-y")


def test_an_old_unit_with_the_setting_is_neither_taken_over_nor_given_back(lab3, tmp_path):
    installer = INSTALLERS["kubespray"]
    node = lab3.node("n2")
    with installed_cluster(lab3, installer, tmp_path):
        adopting.write_inventory(lab3)
        execute(node, f"printf '\\n{FORCE}\\n' >>{installer.config}")
        assert_refused(lab3, "adopt", "-y", file=installer.config)
        execute(node, f"sed -i /{FORCE}/d {installer.config}")
        drive.must(lab3, "adopt", "-y")
        execute(node, f"echo {FORCE} >>{installer.config}")
        assert_refused(lab3, "adopt", "--undo", "-y", file=installer.config)


@pytest.mark.preinstalled
def test_databases_that_are_deleted_under_all_members_are_saved_and_replaced(lab3):
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "key", "kept")
    for node in lab3.nodes:
        execute(node, "rm /var/lib/etcd/member/snap/db")
    pids = drive.pids(lab3)
    assert drive.document(lab3, "status")["advice_codes"] == ["needs-repair"] * 3
    drive.ends(lab3, exit_codes.REFUSED, "restart", "-y", codes="needs-repair")
    assert drive.pids(lab3) == pids
    drive.must(lab3, "backup")
    drive.must(lab3, "replace-node", "--name", "n2", "--confirm", lab3.name)
    drive.must(lab3, "restore", "--from", "latest", "--confirm", lab3.name)
    assert [drive.get(node, "key") for node in lab3.nodes] == ["kept"] * 3
    assert drive.document(lab3, "status")["state"] == "healthy"
