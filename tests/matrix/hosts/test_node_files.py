"""A compromised user `etcd` plants links, pipes and files wherever tasks work in its directories, on real nodes.

Files outside those directories must not change. Each task either does its work or says what is wrong.

PREPARED is the directory, inside the data directory, in which a restore prepares the new data. Where a task moves data
aside, it saves the member's identity beside it, as `etcdctl-remote.identity`.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from etcdctl_remote.plan.steps.data import SetAside
from etcdctl_remote.plan.steps.restore import PREPARED
from etcdctl_remote.remote.fleet import Fleet
from tests import exit_codes
from tests.cluster import drive, invariants, saved_cluster
from tests.unit.observed.bolt import database, log

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DATA = "/var/lib/etcd"
FIRST_WAL = f"{DATA}/member/wal/{'0' * 16}-{'0' * 16}.wal"

# The targets of the planted links. /srv/theirs has the names that a task would use in a data directory.
CREATE_FILES_OF_ROOT = r"""
mkdir -p /srv/theirs/member/snap /srv/theirs/wal
for name in secret theirs/identity theirs/etcdctl-remote.identity theirs/pid theirs/whole theirs/member/snap/db; do
  echo "root's" >"/srv/$name"; chmod 600 "/srv/$name"
done
echo "root's" >/bystander
"""
# Prints the type, mode, owner, time, size and content of those files.
LISTING = "find /srv /bystander -printf '%p %y %m %u:%g %T@ %s\\n' | sort; find /srv -type f -exec cat {} +; cat /bystander"


@contextmanager
def files_of_root(lab: Lab) -> Iterator[None]:
    """Create files of root on every node, and assert after the test that they are unchanged."""
    each(lab.nodes, lambda node: execute(node, CREATE_FILES_OF_ROOT))
    before = each(lab.nodes, lambda node: execute(node, LISTING))
    yield
    assert each(lab.nodes, lambda node: execute(node, LISTING)) == before


def as_etcd_user(node: LabNode, script: str, directory: str = DATA) -> str:
    """Run a script in a directory as etcd's user."""
    return execute(node, 'cd "$1" && exec runuser -u etcd -- sh -euc "$2"', directory, script)


@pytest.mark.parametrize("words", [(), ("--delete-data",)])
def test_destroy_does_not_follow_links_planted_by_the_etcd_user(lab3: Lab, words: tuple[str, ...]) -> None:
    saved_cluster.restore(lab3)
    first, second, third = lab3.nodes
    with files_of_root(lab3):
        as_etcd_user(first, "ln -s /srv/secret etcdctl-remote.identity; ln -s /srv/theirs moved")
        as_etcd_user(second, "mkfifo etcdctl-remote.identity; mkdir a; ln -s /srv/theirs a/b")
        as_etcd_user(third, "mkdir etcdctl-remote.identity; ln -s /srv/secret etcdctl-remote.identity/a")
        drive.must(lab3, "destroy", "--confirm", lab3.name, "-y", *words)

    # What must remain below /var/lib on each node: the planted entries that are no member's data.
    stays = {"n1": ["etcd", "etcd/moved"], "n2": ["etcd", "etcd/a", "etcd/a/b"], "n3": []}
    deletes_data = "--delete-data" in words
    last_change_record = [] if deletes_data else ["etcdctl-remote", "etcdctl-remote/last-change"]
    for node in lab3.nodes:
        if not deletes_data:
            # If other entries stay, the data moves aside inside the data directory. Otherwise the whole directory is
            # renamed.
            aside = f"{DATA}/moved-aside.*" if stays[node.name] else f"{DATA}.*"
            assert f'"name": "{node.name}"' in execute(
                node, f"cat {aside}/etcdctl-remote.identity && rm -r {aside}"
            )
        remaining = execute(node, "cd /var/lib && find etcd* 2>/dev/null | sort").split()
        assert remaining == [*stays[node.name], *last_change_record]


def test_restore_and_undo_do_not_follow_links_planted_by_the_etcd_user(lab3: Lab, tmp_path: Path) -> None:
    saved_cluster.restore(lab3)
    first, second, third = lab3.nodes
    drive.put(first, "when", "before")
    drive.must(lab3, "backup")
    drive.put(first, "when", "after")
    with files_of_root(lab3):
        as_etcd_user(
            first,
            f"ln -s /srv/theirs {PREPARED}; ln -s /srv/theirs {PREPARED}.new; ln -s /srv/theirs moved-aside.1",
        )
        as_etcd_user(second, f"mkfifo {PREPARED} {PREPARED}.new")
        as_etcd_user(
            third,
            f"mkdir {PREPARED}.new; cd {PREPARED}.new; ln -s /srv/theirs data; ln -s /srv/secret snapshot",
        )
        drive.must(lab3, "restore", "--from", "latest", "--confirm", lab3.name)
        assert drive.get(second, "when") == "before"
        invariants.assert_consistent(lab3.nodes)

        # Replace the saved identity with a link to root's file. `moved-aside.2*` is the old data, named after its date.
        as_etcd_user(
            first,
            "cd moved-aside.2*; mv etcdctl-remote.identity mine; ln -s /srv/secret etcdctl-remote.identity",
        )
        undo = ("restore", "--undo", "--confirm", lab3.name)
        drive.ends(lab3, exit_codes.REFUSED, *undo, naming=["etcdctl-remote.identity"])
        assert "root's" not in execute(first, "cat /etc/etcd/identity")
        # With the real identity back, the undo works.
        as_etcd_user(first, "cd moved-aside.2*[0-9]; mv -T mine etcdctl-remote.identity")
        drive.must(lab3, *undo)
    assert drive.get(third, "when") == "after"
    invariants.assert_consistent(lab3.nodes)
    drive.assert_converged(lab3)


# Starts a loop that keeps writing a process ID (`%s`) into the file `pid` of the restore, and prints the loop's own ID.
FORGE_PID_FILE = f"""
nohup sh -c 'while :; do [ ! -d {PREPARED}.new ] || echo "$1" >{PREPARED}.new/pid; sleep 0.05; done' sh %s >/dev/null 2>&1 &
echo $!
"""


def test_recover_kills_no_process_named_in_a_file_of_the_etcd_user(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    first, *lost = lab3.nodes
    drive.put(first, "kept", "yes")
    each(
        lost,
        lambda node: execute(
            node, "systemctl kill -s KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/member"
        ),
    )
    bystander = execute(first, "nohup sleep 600 >/dev/null 2>&1 & echo $!").strip()
    with files_of_root(lab3):
        as_etcd_user(first, f"ln -s /srv/theirs {PREPARED}.new")
        forger = as_etcd_user(first, FORGE_PID_FILE % bystander).strip()
        try:
            drive.must(lab3, "recover", "--confirm", lab3.name)
        finally:
            execute(first, 'kill "$1"', forger)
        execute(first, 'kill "$1"', bystander)  # fails if `recover` has killed the bystander
    assert drive.get(first, "kept") == "yes"
    invariants.assert_consistent(lab3.nodes)


def test_status_and_defrag_withstand_planted_pipes_and_links(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    first = lab3.nodes[0]
    with files_of_root(lab3):
        as_etcd_user(first, f"mv {FIRST_WAL} {FIRST_WAL}.kept; mkfifo {FIRST_WAL}")
        status = drive.must(lab3, "status")
        as_etcd_user(first, f"mv -T {FIRST_WAL}.kept {FIRST_WAL}")
        assert status.seconds < 20  # it did not block on the pipe

        # `defrag` removes old `db.tmp.*` files. A name with a line break must not make it remove /bystander.
        as_etcd_user(
            first,
            r"""cd member/snap; printf x >"$(printf 'db.tmp.1\nbystander')"; ln -s /srv/secret db.tmp.2
            touch -d '1 hour ago' db.tmp.1*""",
        )
        drive.must(lab3, "defrag", "-y")
        assert as_etcd_user(first, "cd member/snap; ls -d db.tmp.1* || :") == ""
    invariants.assert_consistent(lab3.nodes)


# Another user's entries in /var/tmp, with names like ours. They must all stay.
PLANT_FOLDERS = r"""
mkdir -p /var/tmp/etcdctl-remote/drill.mine /var/tmp/etcdctl-remote-snapshot.mine
touch /var/tmp/etcdctl-remote-snapshot.mine/file; ln -s /srv/theirs /var/tmp/etcdctl-remote-snapshot.link
"""


def test_a_drill_on_a_node_avoids_another_users_temporary_folder(lab3: Lab, tmp_path: Path) -> None:
    saved_cluster.restore(lab3)
    with files_of_root(lab3):
        each(lab3.nodes, lambda node: execute(node, 'exec runuser -u nobody -- sh -euc "$1"', PLANT_FOLDERS))

        # Without the lab's archives this computer has no etcd, so a node runs the test restore.
        text = lab3.inventory.read_text("utf-8")
        drive.edit(lab3, release="{}")
        done = drive.run(lab3, "backup", "-o", "json", env={"XDG_CACHE_HOME": str(tmp_path / "cache")})
        lab3.inventory.write_text(text, "utf-8")
        assert done.code == 0, done
        (drill,) = done.json()["drills"]
        assert drill["ok"]
        assert drill["where"] in {node.name for node in lab3.nodes}
    for node in lab3.nodes:
        planted = (
            "etcdctl-remote\netcdctl-remote-snapshot.link\netcdctl-remote-snapshot.mine\ndrill.mine\nfile\n"
        )
        listing = execute(
            node,
            "cd /var/tmp; ls -d etcdctl-remote*; ls etcdctl-remote etcdctl-remote-snapshot.mine | grep -v :",
        )
        assert listing.replace("\n\n", "\n") == planted
        assert execute(node, "ls -A -I last-change /var/lib/etcdctl-remote 2>/dev/null || :") == ""


@contextmanager
def connect(lab: Lab, node: LabNode) -> Iterator[Any]:
    """Connect to a node as tasks do."""
    fleet, _ = Fleet.connect(reader.load(lab.inventory))
    try:
        yield fleet.hosts[node.name]
    finally:
        fleet.close()


# One link for every second of the next minute. The clock is read once, or a slow loop would skip seconds.
PLANT_LINKS = """now=$(date +%s)
for second in $(seq "$now" $((now + 60))); do
  ln -s /srv/theirs "moved-aside.$(date -u -d "@$second" +%Y%m%dT%H%M%S)"
done"""


def test_moving_a_first_start_aside_does_not_follow_planted_links(lab3: Lab) -> None:
    first = lab3.nodes[0]
    execute(first, "useradd --system etcd; install -d -m 700 -o etcd -g etcd /var/lib/etcd")
    as_etcd_user(first, "mkdir -p member/snap member/wal; mkfifo member/snap/db")
    # The log of a first start: a checksum, the metadata and a snapshot record, but no entry.
    write(first, FIRST_WAL, log(4, 1, 5, size=64 << 10))
    write(first, f"{DATA}/empty", database())
    execute(first, "chown -R etcd: /var/lib/etcd")
    with files_of_root(lab3), connect(lab3, first) as host:
        as_etcd_user(first, f"rm empty; {PLANT_LINKS}")
        step = SetAside(first.name, DATA)
        # The name that the step chooses is one of the links. The step works as etcd's user, who cannot write there.
        with pytest.raises(CommandFailed, match="ermission denied"):
            step.run(host, lambda done, total: None)
        as_etcd_user(first, "rm moved-aside.*")
        step.run(host, lambda done, total: None)
    assert as_etcd_user(first, "ls; ls moved-aside.*/member/wal").startswith("moved-aside.")
