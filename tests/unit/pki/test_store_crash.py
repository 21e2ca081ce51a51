"""After a kill at any moment, or two concurrent runs, the store loads and holds one complete state.

`killed_at(kill_point, work)` kills `work` before the disk change with that number. Each
loop tries one kill point after another, until the work ends by itself. Temporary files are named `.partial-*`.
The *register* lists the certificates that were issued for applications.
"""

import itertools
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, PkiSpec, Version
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.clients.issued import entry_files, read_register
from etcdctl_remote.pki.store import Store
from tests.unit.program import start_script
from tests.waiting import PATIENCE

from .stores import NOW, before_each_change, killed_at

NODES = tuple(NodeSpec(f"n{i}", f"n{i}", address=f"10.0.0.{i}") for i in (1, 2))


@pytest.fixture
def cluster(tmp_path: Path) -> ClusterSpec:
    return ClusterSpec("demo", Version(3, 6, 14), NODES, tmp_path / "inventory.yaml")


@pytest.mark.long
def test_a_first_save_killed_anywhere_is_finished_by_the_next_run(cluster: ClusterSpec) -> None:
    certs = Store.beside(cluster).root.parent
    first = Store(certs / "first").prepare(cluster, NOW)
    for kill_point in itertools.count():
        store = Store(certs / f"killed-{kill_point}")
        was_killed = killed_at(kill_point, partial(store.save, first))
        saved_cas = [path.read_bytes() for path in store.root.glob("ca/0001/ca.crt")]
        again = store.prepare(cluster, NOW)
        # A CA that reached the disk is used again.
        assert not saved_cas or saved_cas == [again.ca_bundle], kill_point
        store.save(again)
        assert [path.name for path in (store.root / "ca").iterdir()] == ["0001"], kill_point
        assert not list(store.root.rglob(".partial-*")), kill_point
        assert store.prepare(cluster, NOW).unsaved_changes == (), kill_point
        if not was_killed:
            break
    assert kill_point > 40  # the loop has really killed it at many places


@pytest.mark.long
def test_a_later_save_killed_anywhere_leaves_the_old_state_or_the_new(cluster: ClusterSpec) -> None:
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, NOW))
    outcomes = set()
    for kill_point in itertools.count():
        # A new name makes each round issue new certificates.
        desired = replace(cluster, pki=PkiSpec(names=(f"x{kill_point}.example",)))
        before = store.load()
        was_killed = killed_at(kill_point, partial(store.save, store.prepare(desired, NOW)))
        after = store.load()
        again = store.prepare(desired, NOW)
        assert before is not None
        assert after is not None
        assert (after.token, after.ca_bundle) == (before.token, before.ca_bundle)
        has_old_files = [after.node_files(node.name) == before.node_files(node.name) for node in NODES]
        assert len(set(has_old_files)) == 1, kill_point  # all nodes have their old files, or none has
        kept_old_state = has_old_files[0]
        assert bool(again.unsaved_changes) is kept_old_state, kill_point  # only then is work left
        outcomes.add(kept_old_state)
        store.save(again)
        assert store.prepare(desired, NOW).unsaved_changes == ()
        if not was_killed:
            break
    assert kill_point > 20  # the loop has really killed it at many places
    assert outcomes == {True, False}


# A first deploy that prepares its certificates, and saves them when it gets a line on its standard input.
RACER = """
import sys
from pathlib import Path
from etcdctl_remote.errors import Refused
from etcdctl_remote.pki.store import Store
from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from datetime import datetime, UTC
root = Path(sys.argv[1])
nodes = tuple(NodeSpec(f"n{i}", f"n{i}", address=f"10.0.0.{i}") for i in (1, 2))
cluster = ClusterSpec("demo", Version(3, 6, 14), nodes, root / "inventory.yaml")
generation = Store(root).prepare(cluster, datetime(2030, 5, 17, 12, tzinfo=UTC))
print("ready", flush=True)
sys.stdin.readline()
try:
    Store(root).save(generation)
    print("saved", generation.token)
except Refused as refused:
    print("refused", refused.message)
"""


def test_two_first_deploys_at_once_make_one_ca(cluster: ClusterSpec) -> None:
    """Four processes race. Each has prepared its own CA and token, and only one may save them."""
    store = Store.beside(cluster)
    racers = [start_script(RACER, str(store.root)) for _ in range(4)]
    for racer in racers:
        assert racer.stdout is not None
        assert racer.stdout.readline() == "ready\n"
    for racer in racers:
        assert racer.stdin is not None
        racer.stdin.write("go\n")
        racer.stdin.flush()

    # Each prints "saved TOKEN" or "refused MESSAGE".
    outputs = [racer.communicate(timeout=PATIENCE)[0].split(maxsplit=1) for racer in racers]
    winners = [rest.strip() for word, rest in outputs if word == "saved"]
    assert len(winners) == 1, outputs
    assert [word for word, _ in outputs].count("refused") == 3
    generation = store.load()
    assert generation is not None
    assert generation.token == winners[0]
    assert len(list((store.root / "ca").iterdir())) == 1


def test_second_writer_is_refused_during_a_save(cluster: ClusterSpec) -> None:
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, NOW))
    desired = replace(cluster, pki=PkiSpec(names=("x.example",)))
    refusals: list[str] = []

    def intrude(_: str) -> None:
        """Try to save `other`. This runs before each disk change of the first save."""
        assert store.load() is not None
        with pytest.raises(Refused) as caught:
            store.save(other)
        refusals.append(caught.value.message)

    other = store.prepare(desired, NOW)
    with before_each_change(intrude):
        store.save(store.prepare(desired, NOW))
    assert len(refusals) > 20
    assert all("another process is changing these certificates" in message for message in refusals)


def test_killed_write_of_a_register_entry_is_all_or_nothing(cluster: ClusterSpec) -> None:
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, NOW))
    generation = store.load()
    issued = issue(cluster, IssueOptions("app"), NOW).certificate
    for kill_point in itertools.count():
        before = len(read_register(store.root))
        was_killed = killed_at(kill_point, partial(store.append, entry_files(issued)))
        after = read_register(store.root)
        assert len(after) - before in (0, 1), kill_point
        assert {entry.leaf.serial for entry in after} == {issued.leaf.serial}
        assert store.load() == generation
        if not was_killed:
            break
    assert kill_point > 5  # the loop has really killed it at several places
    assert not list(store.root.rglob(".partial-*"))
