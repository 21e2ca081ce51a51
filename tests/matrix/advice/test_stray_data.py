"""Someone copies a member's data to `OTHER` after 20 keys, and points etcd there. 30 more keys follow, and none is lost.

`follow_advice.follow` runs `status` and each advised command until the cluster is healthy, and returns those commands.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive, follow_advice, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DATA = "/var/lib/etcd"
OTHER = "/srv/etcd"
UNIT = "/etc/systemd/system/etcd.service"
DROP_IN = f"{UNIT}.d/disk.conf"
POINT = rf"-E 's#^( *--data-dir|ReadWritePaths)=[^ ]*#\1={OTHER}#'"
EDIT_UNIT = f"sed -i {POINT} {UNIT}"
ADD_DROP_IN = rf"""mkdir -p {UNIT}.d; printf '[Service]\nExecStart=\n' >{DROP_IN}
sed -n -e '/^ExecStart=/,/[^\\]$/p' -e '/^ReadWritePaths=/p' {UNIT} | sed {POINT} >>{DROP_IN}"""
UNDO = f"sed -i s#{OTHER}#{DATA}# {UNIT}; rm -f {DROP_IN}; systemctl daemon-reload"


@pytest.fixture
def lab(lab3):
    saved_cluster.restore(lab3)
    yield lab3
    for node in lab3.nodes:
        execute(node, f"rm -rf {OTHER}*")


def run_elsewhere(lab, **edits):
    """Write the 50 keys, and make these edits on the way."""
    put = "for key in $(seq $1 $2); do etcdctl.sh put /k/$key v; done"
    execute(lab.nodes[0], put, "1", "20")
    for name, edit in edits.items():
        copy = f"systemctl stop etcd; cp -a {DATA} {OTHER}"
        execute(lab.node(name), f"{copy}\n{edit}\nsystemctl daemon-reload; systemctl start etcd")
    execute(lab.nodes[0], put, "21", "50")


def assert_reported(lab, *names):
    status = drive.document(lab, "status")
    assert status["state"] == "degraded", status
    assert status["advice_codes"] == ["wrong-data"] * len(names), status
    for name in names:
        follow_advice.advice_with(status, "wrong-data", name, OTHER, DATA)


def assert_has_all_keys(lab):
    for node in lab.nodes:
        assert len(execute(node, "etcdctl.sh get --prefix /k/ --keys-only").split()) == 50
        # A running etcd holds a lock on its database file.
        assert execute(node, f"flock -n {DATA}/member/snap/db echo free || echo used").strip() == "used"


def test_status_reports_the_other_directory_and_its_advice_loses_nothing(lab):
    """The edit is in the unit on n1 and in a drop-in on n2. On n3 it is undone, but etcd still runs with it."""
    run_elsewhere(lab, n1=EDIT_UNIT, n2=ADD_DROP_IN, n3=EDIT_UNIT)
    execute(lab.node("n3"), UNDO)
    assert_reported(lab, "n1", "n2", "n3")
    drive.assert_line(drive.ends(lab, exit_codes.REFUSED, "restart", "--node", "n3", "-y"), "n3", OTHER)
    commands = follow_advice.follow(lab, limit=4)
    assert [command for command in commands if DROP_IN not in command] == [
        f"replace-node --name {node.name}" for node in lab.nodes
    ]
    assert_has_all_keys(lab)


@pytest.mark.parametrize(
    ("edit", "afterwards"),
    [
        pytest.param(EDIT_UNIT, "systemctl restart --no-block etcd; sleep 3", id="unit, restarted"),
        pytest.param(ADD_DROP_IN, "systemctl stop etcd", id="drop-in, stopped"),
    ],
)
def test_a_directory_that_status_has_seen_is_the_best_copy_after_the_edit_is_undone(lab, edit, afterwards):
    run_elsewhere(lab, n1=edit)
    assert_reported(lab, "n1")
    for name in ("n2", "n3"):
        execute(lab.node(name), f"systemctl stop etcd; rm -r {DATA}/member")
    execute(lab.node("n1"), f"{UNDO}; {afterwards}")

    refused = drive.ends(lab, exit_codes.REFUSED, "recover", "--confirm", lab.name, codes="newer-data")
    assert "51" in refused.json()["error"]  # the revision
    assert "restore --from n1:srv-etcd" in refused.commands
    assert follow_advice.follow(lab) == ["restore --from n1:srv-etcd"]
    assert_has_all_keys(lab)

    # The restore has moved the older data aside, so the directory is not empty without its member.
    execute(lab.node("n1"), f"systemctl stop etcd; rm -r {DATA}/member")
    assert f"{DATA}/moved-aside." in drive.must(lab, "status").out


def test_members_that_all_stopped_in_the_other_directory_are_not_started_with_their_older_data(lab):
    run_elsewhere(lab, n1=EDIT_UNIT, n2=EDIT_UNIT, n3=EDIT_UNIT)
    drive.must(lab, "stop", "--confirm", lab.name)
    for node in lab.nodes:
        execute(node, UNDO)
    (command,) = follow_advice.follow(lab, "start")
    assert command.endswith(":srv-etcd")
    assert_has_all_keys(lab)


def test_the_only_member_gets_its_data_moved_back(lab_factory):
    lab = lab_factory(nodes=1)
    drive.deploy(lab)
    run_elsewhere(lab, n1=EDIT_UNIT)
    assert_reported(lab, "n1")
    assert follow_advice.follow(lab)[1:] == ["deploy"]
    assert_has_all_keys(lab)
