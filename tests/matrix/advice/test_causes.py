"""`status` names the true cause of each fault, the other tasks agree, and their advice repairs the cluster.

A test breaks hosts with shell commands, checks what the tasks print, and then types the advised commands.
A *drop-in* is a file that adds lines to etcd's systemd unit.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import drive, follow_advice, saved_cluster
from tests.cluster.follow_advice import advice_with, commands_in
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DROP_IN = "/etc/systemd/system/etcd.service.d/mine.conf"
UNIT = "/etc/systemd/system/etcd.service"
DB = "/var/lib/etcd/member/snap/db"
OVERWRITE = f"dd if=/dev/urandom of={DB} bs=4k count=16 conv=notrunc status=none"
RESTART = "systemctl daemon-reload; systemctl restart --no-block etcd"


def drop_in(line):
    """Return a script that writes this line into a drop-in. It does not reload systemd."""
    return f"mkdir -p {UNIT}.d; cat >{DROP_IN} <<'END'\n[Service]\n{line}\nEND\n"


@pytest.fixture
def lab(lab3):
    """A running cluster with a key that every member must have in the end."""
    saved_cluster.restore(lab3)
    drive.put(lab3.node("n1"), "precious", "kept")
    yield lab3
    each(lab3.nodes, lambda node: execute(node, "umount -l /var/lib/etcd 2>/dev/null; chmod 755 /opt"))


def status_of(lab, state):
    """Return the JSON of `status`, which must have this state."""
    status = drive.document(lab, "status")
    assert status["state"] == state, status
    return status


def assert_names(lab, task, *values):
    """Assert that one line of a task's output has all these values, and return the run."""
    done = drive.run(lab, task)
    assert list(drive.lines_with(done.out + done.err, *values)), done
    return done


def failed_checks(lab, node):
    rows = drive.ends(lab, exit_codes.FAILED, "check").json()["result"]
    return " ".join(row["message"] for row in rows if (row["node"], row["result"]) == (node, "fail"))


def follow_advice_to_health(lab, *first):
    """Run the advised commands, beginning with the advice of `status` or of the task `first`, and return them.

    Assert that the cluster is then healthy, and has kept its key.
    """
    commands = follow_advice.follow(lab, *first)
    assert {drive.get(node, "precious") for node in lab.nodes} == {"kept"}
    status_of(lab, "healthy")
    return commands


def await_crash(node):
    """Wait until etcd has exited, and systemd is about to start it again."""
    until(lambda: execute(node, "systemctl show -P SubState etcd").strip() == "auto-restart", "a crash")


# The first two pages of the database are its header. Damage behind them shows only in etcd's log.
@pytest.mark.parametrize(
    "damage",
    [
        pytest.param(OVERWRITE, id="header"),
        pytest.param(f"systemctl stop etcd; {OVERWRITE} seek=2", id="pages"),
    ],
)
def test_two_overwritten_databases_lead_to_recover(lab, damage):
    for node in lab.nodes[1:]:
        execute(node, f"{damage}; {RESTART}")
    each(lab.nodes[1:], await_crash)
    status_of(lab, "down")
    assert "replace-node" not in assert_names(lab, "status", "n2", "member/snap/db").out
    assert_names(lab, "start", "`recover")
    assert follow_advice_to_health(lab) == ["recover"]


def test_one_overwritten_database_leads_to_replace_node(lab):
    execute(lab.node("n2"), f"systemctl stop etcd; {OVERWRITE.replace('urandom', 'zero')}")
    advice_with(status_of(lab, "degraded"), "needs-repair", "n2", DB)
    assert follow_advice_to_health(lab) == ["replace-node --name n2"]


def test_a_voter_without_a_host_is_seen_without_a_quorum(lab):
    peer_url = f"https://{lab.node('n1').address}:2999"
    add = f"etcdctl.sh member add n4 --peer-urls={peer_url} 2>/dev/null"  # etcd refuses while the peer connections are new
    execute(lab.node("n1"), f"for try in $(seq 20); do {add} && exit; sleep 1; done; exit 1")
    execute(lab.node("n3"), "systemctl stop etcd; rm -r /var/lib/etcd/member")
    advice_with(status_of(lab, "down"), "not-in-inventory", peer_url)
    assert_names(lab, "members", peer_url)
    for task in ("start", "plan"):
        assert_names(lab, task, "`recover")
    assert follow_advice_to_health(lab) == ["recover"]


def test_a_read_only_data_disk_is_named_with_its_remount(lab):
    bind = "mount --bind /var/lib/etcd /var/lib/etcd && mount -o remount,bind,ro /var/lib/etcd"
    execute(lab.node("n2"), f"systemctl stop etcd; {bind}; {RESTART}")
    await_crash(lab.node("n2"))
    advice_with(status_of(lab, "degraded"), "needs-repair", "n2", "`sudo mount -o remount,rw /var/lib/etcd`")
    for task in ("status", "check", "start"):
        commands = assert_names(lab, task, "n2", "/var/lib/etcd", "remount").commands
        assert "replace-node --name n2" in commands
        assert not [command for command in commands if command == "paths" or command.startswith("ps ")]
    follow_advice_to_health(lab)


def test_few_inodes_are_a_warning_and_none_are_the_cause(lab):
    node = lab.node("n2")
    mount = "mount -t tmpfs -o size=400m,nr_inodes=1000,mode=700,uid=$(id -u etcd),gid=$(id -g etcd) none /var/lib/etcd"
    move = f"mv /var/lib/etcd/member /srv/member && {mount} && mv /srv/member /var/lib/etcd/"
    execute(node, f"systemctl stop etcd && {move} && systemctl start etcd")
    # Creates $1 empty files, or as many as there are inodes left.
    fill = "cd /var/lib/etcd; mkdir -p lost+found; cd lost+found; seq $1 | xargs touch 2>/dev/null; :"

    # Few inodes are left.
    execute(node, fill, "960")  # of the 1000 inodes
    advice_with(status_of(lab, "healthy"), "few-inodes", "n2", "df -i")

    # None is left.
    # Without its preallocated log file, etcd needs a new inode to start.
    execute(node, "systemctl stop etcd; rm -f /var/lib/etcd/member/wal/*.tmp")
    execute(node, f"{fill}; {RESTART}", "1000")
    await_crash(node)
    advice_with(status_of(lab, "degraded"), "needs-repair", "n2", "df -i")
    for task in ("status", "start"):
        assert "df -h" not in str(assert_names(lab, task, "n2", "df -i"))

    execute(node, "rm -r /var/lib/etcd/lost+found")
    follow_advice_to_health(lab, "start")


def test_a_memory_limit_is_named_with_its_file(lab):
    execute(lab.node("n2"), drop_in("MemoryMax=8M") + RESTART)
    advice_with(status_of(lab, "degraded"), "needs-repair", "n2", "MemoryMax=8M", DROP_IN)
    assert list(drive.lines_with(failed_checks(lab, "n2"), "MemoryMax=8M", DROP_IN))
    follow_advice_to_health(lab)


# For each fault: the command that causes it, and what `status` must name.
WOULD_NOT_START = {
    "user deleted": ("userdel -f etcd 2>/dev/null", "useradd"),
    "data given to root": (f"chown root: {DB}", DB),
    "key unreadable": ("chmod 600 /etc/etcd/pki/current/peer.key", "peer.key"),
    "binaries unreachable": ("chmod 700 /opt", "/opt"),
    "unit deleted": (f"rm {UNIT}", "etcd.service"),
    "unit masked": (f"mv {UNIT} {UNIT}.old; systemctl mask etcd", "unmask"),
    "flag mistyped": (f"sed -i s/--listen-peer/--lisen-peer/ {UNIT}; systemctl daemon-reload", "--lisen-peer-urls"),
    "CA garbled": ("sed -i '3s/.*/garbage/' /etc/etcd/pki/current/peer-ca.crt", "peer-ca.crt"),
    "key garbled": ("echo garbage >/etc/etcd/pki/current/peer.key", "peer.key"),
    "files limited": (drop_in("LimitNOFILE=16"), DROP_IN),
    "memory limited": (drop_in("MemoryMax=8M"), DROP_IN),
    "file of a drop-in absent": (drop_in("EnvironmentFile=/etc/mine") + "systemctl daemon-reload", "/etc/mine"),
}  # fmt: skip


@pytest.mark.parametrize("fault", WOULD_NOT_START)
def test_a_member_that_would_not_start_again_is_named_and_never_stopped(lab, fault):
    command, culprit = WOULD_NOT_START[fault]
    before = drive.pids(lab)
    execute(lab.node("n2"), command)
    advice_with(status_of(lab, "degraded"), "needs-repair", "n2", culprit)
    for words in (("restart", "-y"), ("stop", "--confirm", lab.name), ("may", "--node", "n2")):
        assert drive.run(lab, *words).code == exit_codes.REFUSED, words
    assert drive.pids(lab) == before
    follow_advice_to_health(lab)
    drive.must(lab, "restart", "-y", "--node", "n2")


def test_a_running_member_that_lost_its_certificate_is_not_stopped(lab):
    """No new connection to the member works any more, but it still serves those that are open."""
    before = drive.pids(lab)
    execute(lab.node("n2"), "rm /etc/etcd/pki/current/server.crt")
    refused = drive.ends(lab, exit_codes.REFUSED, "stop", "--confirm", lab.name)
    assert refused.json()["error_code"] == "needs-repair", refused
    assert drive.run(lab, "may", "--act", "stop", "--node", "n2").code == exit_codes.REFUSED
    assert drive.pids(lab) == before
    follow_advice_to_health(lab)


def test_members_without_binaries_are_reported_as_running(lab):
    before = drive.pids(lab)
    each(lab.nodes, lambda node: execute(node, "rm -rf /opt/etcd"))
    status = status_of(lab, "degraded")
    advice_with(status, "needs-repair", "n1", "`deploy`")
    assert "no-quorum" not in status["advice_codes"]
    assert follow_advice_to_health(lab) == ["deploy"]
    assert drive.pids(lab) == before


def test_advice_fixes_a_lost_wal_and_a_lost_certificate_together(lab):
    """`deploy` would repair n3's certificate, but it refuses because n2 has lost its log."""
    execute(lab.node("n2"), "systemctl stop etcd; truncate -s 0 /var/lib/etcd/member/wal/*.wal")
    execute(lab.node("n3"), f"systemctl stop etcd; : >/etc/etcd/pki/current/server.crt; {RESTART}")
    await_crash(lab.node("n3"))
    assert follow_advice_to_health(lab) == ["rotate-certs", "replace-node --name n2"]


def test_a_cloned_host_is_called_a_copy_and_joins_once_blanked(lab_factory):
    lab = lab_factory(nodes=4)
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    drive.deploy(lab)
    drive.put(lab.node("n1"), "precious", "kept")

    # Clone n1's disk to n4.
    disk = f"etc/etcd {UNIT.lstrip('/')} etc/passwd etc/group usr/local/bin var/lib/etcd"
    copied = execute(
        lab.node("n1"), f"systemctl stop etcd; tar -C / -czS {disk} | base64; systemctl start etcd"
    )
    execute(
        lab.node("n4"),
        'echo "$1" | base64 -d | tar -C / -xzp && systemctl enable --now --no-block etcd',
        copied,
    )
    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")

    status = status_of(lab, "healthy")
    blank, join = commands_in(advice_with(status, "cloned-host", "n4", "n1"))
    assert "wrong-name" not in status["advice_codes"]
    for task in ("check", "plan", "start", "add-node"):
        assert_names(lab, task, "n4", blank)
    execute(lab.node("n4"), blank)
    assert follow_advice.run_and_confirm(lab, *join.split()).code == 0
    assert status_of(lab, "healthy")["advice_codes"] == ["even-voters"]
    assert drive.get(lab.node("n4"), "precious") == "kept"


def copy_files(source, target, folder):
    """Replace the content of a folder on `target` with that on `source`. Each line of its base64 is one argument."""
    packed = execute(source, 'tar -C "$1" -czS . | base64', folder)
    script = 'cd "$1" && shift && rm -r ./* && printf %s "$@" | base64 -d | tar -xzp'
    execute(target, script, folder, *packed.split())


def test_a_host_that_runs_a_copy_of_other_data_is_named_and_replaced(lab):
    _, copy, original = lab.nodes
    each([copy, original], lambda node: execute(node, "systemctl stop etcd"))
    copy_files(original, copy, "/var/lib/etcd")
    execute(copy, "timeout 60 systemctl start etcd")

    advice = advice_with(status_of(lab, "degraded"), "wrong-data", "n2", "n3")
    assert commands_in(advice)[:3] == ["backup", "sudo systemctl stop etcd", "replace-node --name n2"]
    execute(original, "systemctl start --no-block etcd")
    for task in ("status", "members", "check", "plan", "restart"):
        done = drive.run(lab, task, "-o", "json")
        assert "replace-node --name n2" in done.commands, done
        assert "replace-node --name n3" not in done.commands, done
        assert "not-in-inventory" not in done.codes, done

    # Follow the advice.
    drive.must(lab, "backup")
    execute(copy, "systemctl stop etcd")
    until(
        lambda: "is healthy" in execute(original, "etcdctl.sh endpoint health 2>&1; :"),
        "the original serves again",
    )
    assert follow_advice_to_health(lab) == ["replace-node --name n2"]


def test_a_member_that_is_listed_under_the_name_of_its_copy_gets_its_own_name_back(lab):
    """n2 runs once with a copy of n3's data, and so gives n3's member the name n2. n3 is frozen meanwhile."""
    _, copy, original = lab.nodes
    if drive.document(lab, "status")["leader"] != "n1":
        drive.must(lab, "move-leader", "--to", "n1", "-y")
    execute(copy, "systemctl stop etcd")
    execute(original, "systemctl kill -s STOP etcd")
    copy_files(original, copy, "/var/lib/etcd")
    execute(copy, "timeout 60 systemctl start etcd; systemctl stop etcd")
    # One heartbeat of this term would crash the original, because it lacks what the copy has acknowledged.
    execute(lab.node("n1"), "systemctl stop etcd")
    execute(original, "systemctl kill -s CONT etcd")
    execute(lab.node("n1"), "timeout 60 systemctl start etcd")
    assert follow_advice_to_health(lab) == ["replace-node --name n2", "restart --node n3"]


@pytest.mark.parametrize("then", [pytest.param(":", id="running"), pytest.param(RESTART, id="restarted")])
def test_copied_certificates_are_one_cause_with_one_command(lab, then):
    for node in lab.nodes[1:]:
        copy_files(lab.node("n1"), node, f"{drive.PKI}/")
        execute(node, then)
    assert drive.document(lab, "status")["advice_codes"] == ["wrong-certificate"]
    for node in ("n2", "n3"):
        assert set(commands_in(failed_checks(lab, node))) == {"rotate-certs"}
    assert follow_advice_to_health(lab) == ["rotate-certs"]


@pytest.mark.parametrize("rule", ["DROP", "REJECT"])
def test_a_client_port_that_no_other_host_reaches_is_a_warning(lab, rule):
    each(lab.nodes, lambda node: execute(node, f"iptables -A INPUT ! -i lo -p tcp --dport 2379 -j {rule}"))
    advice_with(status_of(lab, "healthy"), "client-port-closed", "2379", "n1", "n2", "n3")
    follow_advice_to_health(lab)
