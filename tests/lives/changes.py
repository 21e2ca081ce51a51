"""The changes that can stay unfinished. Whether one is open is read from the hosts and the store, not from the program."""

from collections.abc import Callable
from dataclasses import dataclass

from etcdctl_remote.desired.inventory.reader import load
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.attach.installation import record
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.pki.store import Store
from tests.cluster import invariants


@dataclass(frozen=True)
class Change:
    """A kind of change that can stay unfinished."""

    tasks: tuple
    """The tasks that finish it. While it is open, the last lines of every task must name one of them."""
    codes: tuple
    """The advice codes that `status` may give while it is open."""
    is_open: Callable


def version_on(node):
    return invariants.ask_member(node, "endpoint", "status")[0]["Status"]["version"]


def _versions_differ(life):
    return len(set(map(version_on, life.serving()))) > 1


def _store_has_two_cas(life):
    generation = Store.beside(load(life.here.inventory)).load()
    return bool(generation and generation.rotation)


def _restore_is_noted(life):
    cluster = load(life.here.inventory)
    if life.attached:
        return bool(_texts(life, record.path_of(cluster, "unfinished")))
    # A note begins with its stamp, or with `ended` and then its stamp.
    notes = [text.removeprefix("ended ").split() for text in _texts(life, cluster.paths.restore_note)]
    finished = {words[0] for words in notes if "done" in words}
    return bool(notes) and max(words[0] for words in notes) not in finished


def _member_is_half_way(life):
    """Whether there is a learner, or a recorded member change has removed a voter. False if no member serves."""
    serving = life.serving()
    if not serving:
        return False
    listed = invariants.ask_member(serving[0], "member", "list")["members"]
    if any(member.get("isLearner") for member in listed):
        return True
    return len(listed) < len(life.members) and member_change_is_noted(life)


def member_change_is_noted(life):
    return bool(_texts(life, Layout.PENDING_CHANGE))


def release_is_left(life):
    """Whether an attached host still has the etcd that a killed run uploaded. It stays until the next run ends."""
    return any(execute(node, 'ls -d "$1" 2>/dev/null || :', Layout.RESTORE_RELEASES) for node in life.members)


def _texts(life, path):
    """Read a file on each host that has it."""
    return [text for node in life.members if (text := execute(node, 'cat "$1" || :', path))]


UPGRADE = Change(
    tasks=("upgrade",),
    codes=("mixed-versions", "downgrade-unfinished", "upgrade-unfinished", "version-change-unfinished"),
    is_open=_versions_differ,
)
CA_REPLACEMENT = Change(
    tasks=("rotate-certs",), codes=("ca-replacement-unfinished",), is_open=_store_has_two_cas
)
RESTORE = Change(tasks=("start", "restore"), codes=("restore-unfinished",), is_open=_restore_is_noted)
MEMBER_CHANGE = Change(
    tasks=("add-node", "remove-node", "replace-node"),
    codes=("member-change-unfinished", "learner", "never-started", "not-a-member"),
    is_open=_member_is_half_way,
)
