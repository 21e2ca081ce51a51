"""Steps in which something breaks, and the operator repairs it as `status` advises.

`registry.step` explains `needs` and `gives`, in which `!` means "not".
"""

import shutil

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from etcdctl_remote.plan.journal_entries import journal_path
from tests.cluster import drive, power_damage
from tests.waiting import until

from .. import changes, checks
from .registry import step
from .tasks import PUT_LARGE, replace_ca

_WIPE = "systemctl kill -s KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd/*"
_REINSTALL = f"""systemctl disable -q --now etcd-backup.timer
rm -rf /etc/etcdctl-remote /var/lib/etcdctl-remote /etc/systemd/system/etcd* /var/backups/etcd-*; {drive.MAKE_BLANK}"""
_HAS_FAILED = "systemctl show -p NRestarts -p Result etcd | grep -vxE 'NRestarts=0|Result=success' || :"
_FILL = f'for _ in $(seq 60); do said=$({PUT_LARGE}) || break; done; echo "$said"'

MISHAPS = (
    "stopped-member",
    "started-empty",
    "lost-disk",
    "lost-majority",
    "lost-half",
    "lost-hosts",
    "damaged-databases",
    "full-database",
    "lost-laptop",
)


@step("start", needs="attached")
def stopped_member(life, number):
    execute(life.member(number), "systemctl stop etcd")
    life.repair()


@step("restore", needs="alone", gives="!undo")
def started_empty(life, number):
    execute(life.member(number), f"{_WIPE}; systemctl start etcd")
    life.model.in_use = None
    life.repair()


@step("replace-node", needs="!alone")
def lost_disk(life, number):
    execute(life.member(number), _WIPE)
    life.repair()


@step("recover", needs="!alone", gives="!undo")
def lost_majority(life, number):
    checks.keys(life)  # the survivor has received the last write
    survivor = life.member(number)
    each([node for node in life.members if node != survivor], lambda node: execute(node, _WIPE))
    life.repair()


@step("recover", needs="four !resizing !restoring", gives="!undo")
def lost_half(life, number):
    """Wipe all members but two. During an upgrade, the survivors have different versions."""
    checks.keys(life)
    nodes = life.usable()
    first = number % len(nodes)
    oldest, *_, newest = sorted(nodes[first:] + nodes[:first], key=changes.version_on)
    each([node for node in life.members if node not in (oldest, newest)], lambda node: execute(node, _WIPE))
    life.repair()


@step("recover", needs="!3.4 !resizing !restoring", gives="!undo")
def damaged_databases(life, number):
    """Damage the newest state of every member's database, as a power cut can. etcd 3.4 may have no older one."""
    checks.keys(life)
    each(life.members, lambda node: execute(node, "systemctl stop etcd"))
    each(
        life.members,
        lambda node: execute(node, f"{power_damage.ZEROED_ROOT}; systemctl start --no-block etcd"),
    )
    until(lambda: all(execute(node, _HAS_FAILED) for node in life.members), "the failed starts", pause=1.0)
    life.status = None
    life.repair()


@step("restore", needs="backup !attached", gives="!undo !schedule !adopted")
def lost_hosts(life, number):
    life.attempt("plan")  # blank hosts cannot tell a folder that it is outdated
    each(life.members, lambda node: execute(node, _REINSTALL))
    life.repair()


@step("alarms.resolve", needs="small-quota !restoring")
def full_database(life, number):
    assert "database space exceeded" in execute(life.member(number), _FILL)  # etcd's words
    life.repair()


@step("certs.restore certs.backup", gives="!backup")
def lost_laptop(life, number):
    """Delete the store and the journal, so that the inventory and the age key are left.

    The other folder catches up later.
    """
    shutil.rmtree(life.here.state / "certs")
    journal_path(life.here.inventory).unlink()
    if "shared" not in life.model.facts:
        life.run("certs.restore --from-hosts")
        replace_ca(life, number)
