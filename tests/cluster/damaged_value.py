"""Change a value in a running member's database file, as a bad disk would."""

from etcdctl_remote.features.lab.hosts import execute
from tests.waiting import until

from . import drive

KEY = "/app/balance"
GOOD = "GOOD-7f3a91c2d4"
EVIL = "EVIL-7f3a91c2d4"

# This also overwrites copies in free pages. etcd maps the file into memory, so it sees the change.
_OVERWRITE = """db=/var/lib/etcd/member/snap/db
for at in $(grep -abo "$1" $db | cut -d: -f1); do printf EVIL | dd of=$db bs=1 seek="$at" conv=notrunc status=none; done"""


def put(lab):
    """Write the value, and wait until it is in each member's file.

    etcd commits a value a little later, and may serve it from a buffer until the next write.
    """
    drive.put(lab.nodes[0], KEY, GOOD)
    count_in_file = 'grep -ac "$1" /var/lib/etcd/member/snap/db || true'
    until(lambda: all(int(execute(node, count_in_file, GOOD)) for node in lab.nodes[:3]))
    drive.put(lab.nodes[0], "/app/next", "x" * 2000)  # bbolt may keep a bucket of less than 1 KiB in memory


def damage(node):
    """Overwrite the value in a member's file.

    The snapshot makes etcd commit first. A later commit could reuse a page between the search and the write.
    """
    execute(node, "etcdctl.sh snapshot save /root/committed.db && rm /root/committed.db")
    execute(node, _OVERWRITE, GOOD)
    assert drive.get(node, KEY) == EVIL


def values(nodes):
    return {drive.get(node, KEY) for node in nodes}
